"""`backup`, `history` and `restore` with an S3 server, and with a directory that rclone writes."""

import glob
import os
import shutil

import pytest

from support.all_types import differences
from support.backups import backup, digest, fill_with_everything, has_everything, new_path, new_server, restore, send
from support.cluster_tool import report, start_tool, tool
from support.copies import EqualShards, Follower, covered_now, writes_to
from support.http import metrics, value
from support.ports import free_port
from support.process import temporary_directory
from support.s3 import ACCESS_KEY, isolate_rclone, objects_in, start_s3
from support.scenario import equal
from support.wait import eventually

pytestmark = [pytest.mark.release, pytest.mark.skipif(not shutil.which("rclone"), reason="rclone is not installed")]


def follow_into(options, place, node, *arguments):
    follower = Follower(options.server, "backup", place, f"redis://{node.address}", "--upload-every=1s", *arguments).reports(
        "covers the time"
    )
    eventually(lambda: report(options.server, "history", place)["covered"], 120, "the snapshot is uploaded", interval_s=0.5)
    return follower


def test_a_series_of_backups(options, monkeypatch):
    start_s3(monkeypatch)
    source, target, place = new_server(options), new_server(options), "s3://backups/shop"
    fill_with_everything(source)
    expected = digest(source)
    arguments = ["backup", place, f"redis://{source.address}", "--keep=1"]
    first = report(options.server, *arguments)["backup"]

    source.call("SET", "large", os.urandom(5 << 20))
    with monkeypatch.context() as slow:
        slow.setenv("RCLONE_BWLIMIT", "10k")
        with start_tool(options.server, *arguments) as killed:
            assert any("Uploading to" in line for line in killed.stdout)
            killed.kill()
    equal(report(options.server, "history", "store:backups/shop")["backups"], [first.replace("s3://", "store:")])
    restore(options, place, target)
    has_everything([target], expected)

    before = objects_in("shop")
    equal(report(options.server, *arguments, "--dry-run")["would"][1], f"delete {first}")
    equal(objects_in("shop"), before)
    last = report(options.server, *arguments)["backup"]
    equal([f"{place}/{name}" for name in objects_in("shop")], [f"{last}/MANIFEST", f"{last}/tessera-shard-1.rdb"])
    restore(options, f"{last}/tessera-shard-1.rdb", target, "--overwrite")
    equal(target.call("STRLEN", "large"), 5 << 20)
    equal(glob.glob(f"{os.environ['TMPDIR']}/**/*.rdb", recursive=True), [])

    backup(options, source, path=place, exit_code=1, says="is not empty")
    backup(options, source, path=last, exit_code=1, says="holds a backup already")
    wrong = f"rclone:store,access_key_id={ACCESS_KEY},secret_access_key=sesame:backups/shop"
    assert "sesame" not in tool(options.server, "history", wrong, exit_code=1, says="SignatureDoesNotMatch")


def test_a_second_is_restored_from_the_store_alone(options, monkeypatch):
    start_s3(monkeypatch)
    source, target, place = EqualShards(options.server, 3), EqualShards(options.server, 2), "s3://backups/changes"
    with writes_to(source) as writes:
        writes.wait_for_writes(100, 120)
        follower = follow_into(options, place, source.source)
        follower.kill()
        writes.wait_for_writes(100, 120)
        follower.start().reports("Resuming")
        writes.wait_for_writes(100, 120)
    second, expected = covered_now(options, place, whole_second=True), digest(*source.servers)
    source.source.call("FLUSHALL")
    covered_now(options, place)

    follower.kill()
    send(source.source, [("SET", "{b}large", os.urandom(5 << 20))])
    with monkeypatch.context() as slow:
        slow.setenv("RCLONE_BWLIMIT", "10k")
        follower.start().reports("Uploading to").kill()
    shutil.rmtree(os.environ["TMPDIR"])
    monkeypatch.setenv("TMPDIR", temporary_directory())

    equal([event["kind"] for event in report(options.server, "history", place)["events"]], ["flush"])
    restore(options, place, target.source, "--until", second)
    equal(differences(digest(*target.servers), expected), "")


def test_retention_an_outage_and_a_stop(options, monkeypatch):
    isolate_rclone(monkeypatch)
    source, target, path, port = new_server(options), new_server(options), new_path(), free_port()
    link = new_path()
    os.mkdir(path)
    os.symlink(path, link)
    place = f"rclone::local:{link}/changes"
    follower = follow_into(options, place, source, "--snapshot-every=2s", "--retention=1s").reports(f"Deleting the old file {place}")
    follower.kill()

    follower = Follower(options.server, "backup", place, "-p", source.port, "--upload-every=1", f"--metrics-address=127.0.0.1:{port}")
    covered_now(options, place)
    os.symlink("/dev/null", f"{link}.new")
    os.replace(f"{link}.new", link)
    source.call("SET", "during", "the outage")
    follower.reports("Warning: rclone failed")
    eventually(lambda: value(metrics(port), "tessera_backup_upload_lag_seconds") > 3, 60, "the metric shows the outage")
    os.symlink(path, f"{link}.new")
    os.replace(f"{link}.new", link)
    covered_now(options, place)
    follower.kill()

    follower = Follower(options.server, "backup", place, "-p", source.port, "--upload-every=1h").reports("covers the time")
    (staging,) = glob.glob(f"{os.environ['TMPDIR']}/*/follow-*")
    source.call("SET", "before", "the stop")
    covered_now(options, staging)
    follower.process.terminate()
    equal(follower.process.wait(120), 143)
    restore(options, place, target)
    equal(sorted(target.call("KEYS", "*")), [b"before", b"during"])

    # Some stores show a file that is partly written.
    whole = report(options.server, "history", place)["covered"][-1]["to"]
    os.truncate(max(glob.glob(f"{path}/changes/*/*")), 10)
    restore(options, place, target, "--overwrite", "--until", whole, exit_code=1, says="does not cover")
    restore(options, place, target, "--overwrite")
    equal(target.call("GET", "during"), b"the outage")


def test_a_lost_part_is_uploaded_again(options, monkeypatch):
    isolate_rclone(monkeypatch)
    path = new_path()
    place = f"rclone::local:{path}"
    follower = follow_into(options, place, new_server(options), "--snapshot-every=15s")
    first_part = f"{max(glob.glob(f'{path}/*'))}/000000000000000-*"
    os.remove(eventually(lambda: glob.glob(first_part), 60, "the file has a part")[0])
    follower.reports("has lost a part")
    eventually(lambda: glob.glob(first_part), 60, "the part is there again")
    restore(options, place, new_server(options), "--until", covered_now(options, place))
    tool(options.server, "history", path, exit_code=1, says=f"name it {place}")
    tool(options.server, "history", "mistyped:backups", exit_code=2, says="rclone has no remote 'mistyped'")
