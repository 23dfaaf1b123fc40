"""Every error code in the server's source has an entry in the troubleshooting guide."""

import re
from fnmatch import fnmatchcase
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
WORD = r"[A-Z][A-Z_]{2,}"

# A message that begins with a word in capitals counts as an error, so a new code cannot be overlooked. In these messages, the word is
# only the subject of a sentence, as in "LIMIT exceeds the maximum".
NOT_CODES = """
    ACL ALTER AOF AUTH CLIENT CONFIG DEBUG DEL DIALECT DISMAX DUMP EOF EVAL EXACT EXPAND EXPLAINSCORE FAIL FIELDS FLUSHALL FLUSHDB
    FORGET GET GROUPBY HOTKEYS HTTP INTERSECT JSON KEYS LIMIT LOAD MASTER NUMERIC OFFSET PEM PHONETIC POSIX RDB REDIS_CLUSTER_CREATOR
    REDIS_CLUSTER_DYNAMIC_IPS REDIS_NODES REDIS_TLS_ENABLED REDUCE REPLICAOF RETURN SEARCH SEPARATOR SHUTDOWN SIGINT SIGTERM STORE
    SWAPDB TCP TIMEOUT TLS TLS_MODE TRAINING_THRESHOLD UNION UPDATE VECTOR VSIM WAIT WATCH WINDOW WITHCOUNT XINFO
""".split()


def codes_in(source):
    messages = re.findall(rf'"-?({WORD}) (?=[A-Za-z{{\'])[^"\n<\[]*[a-z{{]', source)
    return {*messages, *re.findall(rf'\bError\(\s*"({WORD})[ "]', source)}


def codes_of_the_server():
    """{code: a file that has it}"""
    codes = {}
    for directory in ("cluster", "persistence", "protocol", "server"):
        for file in (ROOT / directory).rglob("*"):
            if file.suffix in (".cc", ".h") and not file.is_relative_to(ROOT / "server/tools"):
                source = re.sub(r"^\s*//.*", "", file.read_text(), flags=re.M)
                codes |= dict.fromkeys(codes_in(source).difference(NOT_CODES), str(file.relative_to(ROOT)))
    for table in ("protocol/error_kind.cc", "server/search/error_codes.cc"):
        codes |= dict.fromkeys(re.findall(rf'\{{"({WORD})[ "]', (ROOT / table).read_text()), table)
    return codes


def entries():
    """The codes in the headings, and in the first column of the tables. `SEARCH_*` stands for a family."""
    section = (ROOT / "docs/guides/troubleshooting.md").read_text().split("\n## Errors that clients receive\n")[1].split("\n## ")[0]
    titles = re.findall(r"^### .*|^\| `[^|]*", section, re.M)
    return re.findall(rf"`({WORD}\*?)[ `]", "\n".join(titles))


def test_every_error_code_has_an_entry():
    codes, documented = codes_of_the_server(), entries()
    assert {"MOVED", "NOGROUP", "REDIRECT", "DENIED", "SEARCH_SYNTAX"} <= set(codes), "the search misses a way to write an error"
    missing = {code: file for code, file in codes.items() if not any(fnmatchcase(code, entry) for entry in documented)}
    assert not missing, f"add these to docs/guides/troubleshooting.md, or to NOT_CODES: {missing}"
