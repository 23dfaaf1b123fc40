"""Runs every command of tessera-cluster that takes an address."""

from .backups import new_path
from .cluster_tool import report, tool
from .copies import Follower, covered_now
from .resp import Client
from .scenario import equal
from .supervisor import DATA, check_data, write_data

BACKUP_USER = "backup on >b +info +cluster|nodes +client|reply +pubsub|numsub +replconf +psync +cluster|myshardid +cluster|txn".split()


def use_every_tool(options, address, other_address, password=None):
    """Both deployments are empty, and the first has two shards. It ends with DATA."""
    login = f":{password}@" if password else ""
    url, other_url = f"redis://{login}{address}", f"redis://{login}{other_address}"
    host, port = address.split(":")
    client = Client(int(port), host=host)
    if password:
        client.ok("AUTH", password)
    client.ok("ACL", "SETUSER", *BACKUP_USER)
    write_data(client)

    equal(sum(node["keys"] for node in report(options.server, "status", url)["nodes"]), len(DATA))
    for command in ("top", "memory", "colocate"):
        tool(options.server, command, url)

    path, changes = new_path(), new_path()
    tool(options.server, "backup", path, address, "--user", "backup", password="b", says=f"2 shards (node {address})")
    follower = Follower(options.server, "backup", changes, url).reports("covers the time")
    moment = covered_now(options, changes)
    follower.kill()
    for arguments in ([path], [changes, "--until", moment]):
        client.ok("FLUSHALL")
        tool(options.server, "restore", *arguments, url)
        check_data(client)

    def move(source, target, *arguments):
        follower = Follower(options.server, "copy", source, target, *arguments).reports()
        tool(options.server, "cut-over", source, target, "--watch=1s")
        follower.ends()

    tool(options.server, "copy", url, other_url)
    equal(report(options.server, "compare", url, other_url)["keys_compared"], len(DATA))
    move(url, other_url, "--overwrite")
    client.ok("FLUSHALL")
    move(other_url, url)
    check_data(client)
