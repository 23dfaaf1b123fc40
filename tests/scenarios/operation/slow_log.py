"""A log that is slow or hangs stalls no client."""

import os
import re
import subprocess

import pytest

from support.process import Server
from support.scenario import contains, equal
from support.slow_disk import SlowDisks
from support.wait import eventually

LINES = 3000


def log_many_lines(client):
    equal(client.pipeline(("DEBUG", "LOG", f"line {n} " + "x" * 1000) for n in range(LINES)), [b"OK"] * LINES)


def count_lines_in_order(log):
    """With those that the log reports as missing."""
    count = 0
    for number, dropped in re.findall(r"line (\d+) x|(\d+) lines are missing here", log):
        if number:
            equal(int(number), count)
        count += 1 if number else int(dropped)
    return count


def test_a_hung_log_file(options):
    disks = SlowDisks()
    server = Server(options.server, prefix=disks.prefix, logfile="log", enable_debug_command="yes").start()
    before = disks.calls_of_main_thread(server)
    disks.hang(server)
    log_many_lines(server.client())
    disks.heal(server)
    eventually(lambda: count_lines_in_order(server.log()) == LINES)
    contains(server.log(), "lines are missing here")
    equal(disks.calls_of_main_thread(server), before)


@pytest.mark.extended
def test_a_pipe_that_nobody_reads(options):
    server = Server(options.server, enable_debug_command="yes")
    read_end, write_end = os.pipe()
    server.process = subprocess.Popen(server.command_line(), stdin=subprocess.DEVNULL, stdout=write_end)
    os.close(write_end)
    server.wait_until_ready()
    log_many_lines(server.client())
    log = ""
    with open(read_end, "rb", buffering=0) as pipe:
        while count_lines_in_order(log) < LINES:
            more = pipe.read(1 << 20)
            assert more, "the server has ended"
            log += more.decode()
    equal(count_lines_in_order(log), LINES)
    contains(log, "lines are missing here")


def test_a_slow_log_is_complete_at_the_exit_and_before_a_crash_report(options):
    disks = SlowDisks()
    for last_command, last_words in ((("SHUTDOWN",), "bye bye"), (("DEBUG", "SEGFAULT"), "BUG REPORT START")):
        server = Server(options.server, prefix=disks.prefix, logfile="log", enable_debug_command="yes").start()
        client = server.client()
        disks.slow_down(server, write_s=0.3)
        for command in (("DEBUG", "LOG", "first"), ("DEBUG", "LOG", "second"), last_command):
            client.send(*command)
        eventually(lambda: last_words in server.log(), 60)
        equal(re.findall(f"first|second|{last_words}", server.log()), ["first", "second", last_words])
        server.kill()
