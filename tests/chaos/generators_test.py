"""Every write command in the server's table has a generator, and every generator changes data."""

import random

import pytest

from chaos.arguments import DATABASES
from chaos.commands import SENT_BY_EVENT, SENT_BY_SERVERS, TEMPLATES, write_commands
from chaos.events import EVENTS
from chaos.mix import Mix, Vocabulary
from support.process import Server
from support.resp import Error
from support.scenario import equal


def test_every_write_command_has_a_generator(options):
    names = write_commands(Server(options.server).start())
    covered = {*TEMPLATES, *SENT_BY_EVENT, *SENT_BY_SERVERS}
    equal(sorted(names - covered), [], "write commands without a generator in tests/chaos/commands.py")
    equal(sorted(covered - names), [], "generators of what is no write command")
    equal(set(SENT_BY_EVENT.values()) - set(EVENTS), set(), "events that do not exist")


@pytest.mark.extended
def test_every_generator_changes_data(options):
    server = Server(options.server).start()
    vocabulary = Vocabulary(server, databases=DATABASES)
    mix = Mix(random.Random(1), vocabulary)
    idle = dict.fromkeys(vocabulary.templates)
    with server.client() as client:

        def changes():
            return int(client.info("persistence")["rdb_changes_since_last_save"])

        for _ in range(300):
            for name in list(idle):
                client.pipeline([("SELECT", 2), *(command for _ in range(3) for command in mix.draw("k:").commands), ("SELECT", 2)])
                *preparation, command = mix.commands(name, "k:")
                client.pipeline(preparation)
                before, reply, after = changes(), client(*command), changes()
                idle[name] = command, reply
                if not isinstance(reply, Error) and after != before:
                    del idle[name]
    assert not idle, f"generators that never changed anything, with their last command and reply: {idle}"
