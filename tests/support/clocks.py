"""Server processes whose clocks a test sets, without touching the machine's: a library between them and the C library (clocks.c).

Server(binary, prefix=settable_clocks()).start()
shift_clocks(server, wall_s=20)
"""

import os
import struct

from .process import Server, run, temporary_directory


def settable_clocks() -> list[str]:
    """The prefix of the command line."""
    library = os.path.join(temporary_directory(), "clocks.so")
    source = os.path.join(os.path.dirname(os.path.abspath(__file__)), "clocks.c")
    run(["cc", "-O2", "-shared", "-fPIC", "-o", library, source])
    return ["env", f"LD_PRELOAD={library}"]


def shift_clocks(server: Server, wall_s: float = 0, steady_s: float = 0) -> None:
    """Sets the distances from the machine's clocks. A process that is stopped meanwhile sees them when it goes on."""
    with open(server.path("clocks"), "r+b") as file:
        file.write(struct.pack("=qq", int(wall_s * 1e9), int(steady_s * 1e9)))
