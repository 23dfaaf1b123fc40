"""Servers whose files have the limits of a network share (network_share.c).

server = Server(binary, prefix=network_share()).start()

Saves fail while the server's directory has a file with the name REFUSE_SAVES.
"""

import os

from .process import run, temporary_directory

REFUSE_SAVES = "refuse-saves"


def network_share(mock: str = "network_share") -> list[str]:
    """`mock` may also be smb_share, which has the locks of SMB."""
    library = os.path.join(temporary_directory(), f"{mock}.so")
    run(["cc", "-shared", "-fPIC", "-o", library, os.path.join(os.path.dirname(os.path.abspath(__file__)), f"{mock}.c")])
    return ["env", f"LD_PRELOAD={library}", f"ASAN_OPTIONS={os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0"]
