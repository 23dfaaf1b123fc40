"""The ways to name a node on the command line of `tessera-cluster`."""

import os

from support.backups import new_path, new_server
from support.cluster_tool import tool
from support.scenario import equal


def test_a_host_and_a_port_as_in_redis_cli(options):
    server, path = new_server(options), new_path()
    tool(options.server, "backup", path, "-h", server.host, "-p", server.port, says="Backed up")
    assert os.path.exists(f"{path}/MANIFEST")
    tool(options.server, "-h", server.host, "-p", server.port, "status", "--timeout=60", says="Single server")
    tool(options.server, "backup", path, "-h", "-p", server.port, exit_code=1, says="-h needs a host")
    tool(options.server, "backup", path, "-h", exit_code=1, says="-h needs a host")
    tool(options.server, "backup", "--help", says="usage:")


def test_a_password_in_a_url_is_used_and_never_shown(options):
    source, target = new_server(options), new_server(options)
    source.call("SET", "key", 1)
    source.call("CONFIG", "SET", "requirepass", "sesame=1")
    url = f"redis://:sesame=1@{source.address}"
    for exit_code, *arguments in (
        (0, "copy", f"--from={url}", f"--to={target.address}"), (0, "status", url, "--timeout=60"), (0, "backup", new_path(), f"--address={url}"),
        (1, "copy", url), (1, url), (1, "status", "-asesame"), (2, "copy", f"--form={url}"), (2, "copy", "--db", url), (2, "copy", "--force=no"),
        (2, "backup", url, "--address", source.address), (2, "status", f"redis://{source.address}?password=sesame"),
    ):  # fmt: skip
        assert "sesame" not in tool(options.server, *arguments, exit_code=exit_code), arguments
    equal(target.call("GET", "key"), b"1")
