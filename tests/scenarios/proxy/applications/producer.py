"""The side of ../applications.py that the programs in Python share."""

import os
import sys

URL = os.environ["REDIS_URL"]
QUEUES = ["default", "mail", "images"]


def report(state, number):
    os.write(1, f"\n{state} {number}\n".encode())


def produce(submit, errors):
    for number in map(int, sys.stdin):
        try:
            submit(number)
            report("accepted", number)
        except errors as error:
            report("failed", f"{number}: {error!r}")
