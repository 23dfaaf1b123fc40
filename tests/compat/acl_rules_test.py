"""Users with the same rules on two servers: the replies of ACL SETUSER, the rules as listed, the permitted commands,
and ACL LOG. First every command against every category, then random rules and requests; the same seed gives the same ones.
"""

import random
import re

import pytest

from compat.pair import Pair
from support.resp import Error

SETTINGS = {"seed": 1, "rounds": 300}

KEYS = ("a1", "a2", "b1", "ab", "c")
PATTERNS = ("a*", "*1", "ab", "?b", "[ab]1", "*", "c", "b?")
CHANNELS = ("news", "news:1", "jobs")
CHANNEL_PATTERNS = ("news*", "jobs", "*", "n?ws")

# K is a key, C a channel, P a pattern of channels. Where a key is read, written or both, and where it is not obvious which word
# is a key.
REQUESTS = """
GET K|MGET K K K|SET K v|SET K v GET|SETEX K 1 v|GETSET K v|GETDEL K|GETEX K|GETEX K PERSIST|APPEND K v|INCR K|STRLEN K|MSET K v K v
SETRANGE K 0 v|GETRANGE K 0 1|LCS K K|EXISTS K|TYPE K|TTL K|DEL K K|UNLINK K|TOUCH K|EXPIRE K 1|PERSIST K|RENAME K K|RENAMENX K K
COPY K K|COPY K K REPLACE|DUMP K|RESTORE K 0 v|OBJECT ENCODING K|OBJECT HELP|MEMORY USAGE K|SORT K|SORT K STORE K|SORT K BY w* GET K
SORT_RO K|KEYS *|SCAN 0|RANDOMKEY|DBSIZE|FLUSHALL|FLUSHDB|SELECT 0|SELECT 1|MOVE K 1|LPUSH K v|LPOP K|BLPOP K K 1|LMOVE K K LEFT LEFT
BLMPOP 1 2 K K LEFT|LMPOP 1 K LEFT|LRANGE K 0 1|LLEN K|SADD K v|SMOVE K K v|SINTERSTORE K K K|SINTERCARD 2 K K|SPOP K|SMEMBERS K
HSET K f v|HGET K f|HRANDFIELD K|ZADD K 1 m|ZUNIONSTORE K 2 K K|ZINTER 2 K K|ZRANGESTORE K K 0 1|ZMPOP 1 K MIN|BZPOPMIN K 1
GEOADD K 1 1 m|GEORADIUS K 1 1 1 m|GEORADIUS K 1 1 1 m STORE K|GEOSEARCHSTORE K K FROMLONLAT 1 1 BYRADIUS 1 m|PFADD K v|PFCOUNT K K
PFMERGE K K|SETBIT K 0 1|BITOP AND K K K|BITFIELD K GET u8 0|BITFIELD K SET u8 0 1|BITFIELD_RO K GET u8 0|XADD K * f v|XLEN K
XREAD STREAMS K K 0 0|XREADGROUP GROUP g c STREAMS K >|XGROUP CREATE K g 0|XINFO STREAM K|XACK K g 1-1|WATCH K|EVAL x 2 K K|EVAL_RO x 1 K
EVAL x 0|FCALL f 1 K|EVALSHA x 1 K|PUBLISH C m|SPUBLISH C m|SUBSCRIBE C C|SSUBSCRIBE C|PSUBSCRIBE P P|UNSUBSCRIBE C|PUNSUBSCRIBE
CONFIG GET x|CONFIG SET timeout 0|CONFIG RESETSTAT|CLIENT LIST|CLIENT ID|CLIENT KILL ID 1|ACL WHOAMI|ACL LIST|INFO|PING|PING a1|AUTH x|HELLO
MULTI|EXEC|DISCARD|UNWATCH|RESET|QUIT|MIGRATE h 1 K 0 1|MIGRATE h 1 '' 0 1 KEYS K K|SWAPDB 0 1|MONITOR|REPLCONF ACK 1|DEBUG SLEEP 0
"""
TEMPLATES = [request.split() for request in REQUESTS.replace("\n", "|").split("|") if request]
# What can be executed for real without changing who the client is.
HARMLESS = [t for t in TEMPLATES if t[0] in ("GET", "MGET", "SET", "DEL", "EXISTS", "COPY", "RENAME", "PUBLISH", "STRLEN", "SORT", "INCR")]

# Redis until 7.2 lets these through when no key follows the first one; 8 does not, and neither does the server.
LET_THROUGH = {"pfmerge"}


def request(draw):
    """One request as words."""
    choices = {"K": KEYS, "C": CHANNELS, "P": CHANNEL_PATTERNS, "''": ("",)}
    return [draw.choice(choices[word]) if word in choices else word for word in draw.choice(TEMPLATES)]


def rule(draw, categories, commands):
    """One rule, sometimes a wrong one."""
    sign = draw.choice("++-")
    access = draw.choice(("~", "~", "%R~", "%W~", "%RW~", "%r~"))
    kinds = [
        lambda: draw.choice(("on", "off", "nopass", "resetpass", "allcommands", "nocommands", "allkeys", "resetkeys")),
        lambda: draw.choice(("allchannels", "resetchannels", "clearselectors", "reset", "sanitize-payload", "SKIP-sanitize-payload")),
        lambda: draw.choice((">one", ">two", "<one", "#" + "0" * 64, "!" + "0" * 64, "#12")),
        lambda: access + draw.choice(PATTERNS if access == "~" else [p for p in PATTERNS if p != "*"]),
        lambda: access + draw.choice(PATTERNS if access == "~" else [p for p in PATTERNS if p != "*"]),
        lambda: "&" + draw.choice(CHANNEL_PATTERNS),
        lambda: sign + "@" + draw.choice(categories),
        lambda: sign + "@" + draw.choice(categories + ["all"] * 20),
        lambda: sign + draw.choice(commands),
        lambda: sign + draw.choice([template[0] for template in TEMPLATES]).lower(),
        lambda: "+" + draw.choice(("select|0", "ping|a1", "config|nosuch", "config|get|x", "get|", "nosuch", "publish|NEWS", "@nosuch")),
    ]
    return draw.choice(kinds)()


def rules(draw, categories, commands):
    words = [rule(draw, categories, commands) for _ in range(draw.randrange(1, 7))]
    for _ in range(draw.choice((0, 0, 0, 1, 2))):
        inner = [rule(draw, categories, commands) for _ in range(draw.randrange(1, 4))]
        words += ["(" + " ".join(inner) + ")"] if draw.random() < 0.5 else f"({' '.join(inner)})".split()
    return words


def normal(reply):
    """7.0 has other texts for refusals, and lists `sanitize-payload` only if it was given."""
    if isinstance(reply, list):
        return [normal(item) for item in reply if item != b"sanitize-payload"]
    if isinstance(reply, bytes):
        text = re.sub(rb"this user has no permissions to access one of the (\w+)s used.*", rb"No permissions to access a \1", reply)
        text = re.sub(rb"(?i)\bthis user has|\bUser \S* has", b"the user has", text).replace(b" sanitize-payload", b"")
        return type(reply), text
    return reply


class Difference(Exception):
    pass


class Tester:
    def __init__(self, pair):
        self.pair = pair
        self.admins = pair.connect(2)
        # 7.0 rebuilds the command rules from their effect. Later servers list them as they were given.
        self.tells_rules = self.admins[1].info("server")["redis_version"] >= "7.2"
        ours, reference = (self.arguments_of(admin) for admin in self.admins)
        self.arguments = {name: max(ours[name], reference[name]) for name in ours.keys() & reference.keys()}
        # These joined @blocking after Redis 7.2. newer_cases/server.txt compares that category with Redis 8.
        if b"wait" not in self.admins[1]("ACL", "CAT", "blocking"):
            self.arguments = {name: count for name, count in self.arguments.items() if name not in ("wait", "waitaof")}
        self.commands = sorted(self.arguments)
        self.categories = [category.decode() for category in self.admins[0]("ACL", "CAT") if category in self.admins[1]("ACL", "CAT")]

    @staticmethod
    def arguments_of(client):
        """How many words each command wants at least, by name; subcommands too."""
        counts, rows = {}, list(client("COMMAND"))
        while rows:
            row = rows.pop()
            counts[row[0].decode()] = abs(row[1])
            rows += row[9]
        return counts

    def same(self, words, clients=None):
        """The reply, which must be the same on both."""
        ours, reference = (normal(client(*words)) for client in clients or self.admins)
        if ours != reference:
            raise Difference(f"{' '.join(words)}\n    here:      {ours}\n    reference: {reference}")
        return ours

    def verdicts(self, requests):
        """The replies of DRYRUN to each request, from both servers."""
        for admin in self.admins:
            for words in requests:
                admin.send("ACL", "DRYRUN", "u", *words)
        return zip(requests, *[[normal(admin.read()) for _ in requests] for admin in self.admins])

    def every_command(self):
        """Each command with each category given and taken, with each subcommand, and with one key allowed."""
        requests = []
        for name in self.commands:
            words = name.split("|")
            requests.append(words + ["1"] * max(0, self.arguments[name] - len(words)))
        differences = []
        for rule_words in [["+@all"], ["+@all", "~*"], ["+@all", "&*"], ["~*", "&*"], ["+@all", "%R~1", "&1"], ["+@all", "%W~1", "&1"]] + [
            [base, f"{sign}@{category}", "~*", "&*"] for base, sign in (("-@all", "+"), ("+@all", "-")) for category in self.categories
        ]:
            self.same(["ACL", "SETUSER", "u", "reset", *rule_words])
            for words, ours, reference in self.verdicts(requests):
                if ours != reference and words[0] not in LET_THROUGH:
                    differences.append(f"{' '.join(rule_words)}: {' '.join(words)}\n    here:      {ours}\n    reference: {reference}")
        if differences:
            raise Difference("\n".join(differences))

    def round(self, draw):
        """A user with random rules, and requests that it may or may not make."""
        self.same(["ACL", "DELUSER", "u"])
        self.same(["ACL", "SETUSER", "u", "on", "nopass"])
        told = [["ACL", "SETUSER", "u", *rules(draw, self.categories, self.commands)] for _ in range(draw.randrange(1, 4))]
        try:
            for words in told:
                self.same(words)
            if self.tells_rules:
                self.same(["ACL", "GETUSER", "u"])
                self.same(["ACL", "LIST"])
            requests = [request(draw) for _ in range(60)]
            for words, ours, reference in self.verdicts(requests):
                if ours != reference:
                    raise Difference(f"{' '.join(words)}\n    here:      {ours}\n    reference: {reference}")
            self.execute(draw)
        except Difference as difference:
            raise Difference("\n".join([" ".join(words) for words in told] + [str(difference)])) from None

    def execute(self, draw):
        """Requests of the user itself: refusals are worded and noted alike."""
        self.same(["ACL", "SETUSER", "u", "on", "nopass"])
        clients = self.pair.connect(2)
        self.same(["AUTH", "u", "x"], clients)
        self.same(["ACL", "LOG", "RESET"])
        for _ in range(10):
            template = draw.choice(HARMLESS)
            words = [draw.choice(KEYS) if word == "K" else draw.choice(CHANNELS) if word == "C" else word for word in template]
            replies = [client(*words) for client in clients]
            refusals = [normal(reply) if isinstance(reply, Error) else None for reply in replies]
            if refusals[0] != refusals[1]:
                raise Difference(f"u: {' '.join(words)}\n    here:      {replies[0]}\n    reference: {replies[1]}")
        notes = []
        for admin in self.admins:
            entries = [dict(zip(entry[::2], entry[1::2])) for entry in admin("ACL", "LOG", "100")]
            notes.append([[entry[name] for name in (b"count", b"reason", b"context", b"object", b"username")] for entry in entries])
        if notes[0] != notes[1]:
            raise Difference(f"ACL LOG\n    here:      {notes[0]}\n    reference: {notes[1]}")


@pytest.mark.extended
def test_rules(options):
    tester = Tester(Pair(options.server, options.reference, {"enable-debug-command": "yes"}))
    failures = 0
    steps = [tester.every_command] + [lambda n=n: tester.round(random.Random(f"{options.seed}/{n}")) for n in range(options.rounds)]
    for number, step in enumerate(steps):
        try:
            step()
        except Difference as difference:
            failures += 1
            print(f"\nround {number}:\n{difference}", flush=True)
            if failures == 10:
                break
    print(f"{len(tester.commands)} commands, {options.rounds} rounds of random rules: {failures} differ")
    assert not failures
