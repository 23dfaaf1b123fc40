"""Random documents and queries for search, and the answers that a scan of all documents gives."""

import fnmatch
import json
import math
import struct

WORDS = ["red", "green", "blue", "gray", "grape", "graph", "plum", "plug", "drum", "mango"]
TAGS = ["a", "bb", "bc", "cab", "dd"]
FIELDS = {"title": "TEXT NOSTEM", "body": "TEXT NOSTEM", "tags": "TAG SEPARATOR , INDEXMISSING", "n": "NUMERIC",
          "place": "GEO", "v": "VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"}  # fmt: skip


def create_command(name, on):
    fields = [f"{'$.' if on == 'JSON' else ''}{field} AS {field} {kind}" for field, kind in FIELDS.items()]
    return f"FT.CREATE {name} ON {on} SCHEMA {' '.join(fields)}".split()


def random_value(chance, field):
    if field in ("title", "body"):
        return " ".join(chance.choices(WORDS, k=chance.randint(1, 5)))
    if field == "tags":
        return ",".join(chance.sample(TAGS, chance.randint(1, 2)))
    if field == "place":
        return f"{chance.randint(-5, 5)},{chance.randint(40, 50)}"
    return chance.randint(-20, 20) if field == "n" else [chance.randint(-30, 30), chance.randint(-30, 30)]


def random_document(chance):
    return {field: random_value(chance, field) for field in FIELDS if field == "title" or chance.random() < 0.8}


def set_command(on, key, field, value):
    if on == "JSON":
        return ("JSON.SET", key, f"$.{field}", json.dumps(value))
    return ("HSET", key, field, struct.pack("<2f", *value) if field == "v" else value)


def random_write(chance, on, documents, keys, renames=True):
    """Changes `documents`, and returns the commands that do the same."""
    key, field, draw = chance.choice(keys), chance.choice(list(FIELDS)), chance.random()
    if key not in documents or draw < 0.2:
        documents[key] = random_document(chance)
        if on == "JSON":
            return [("JSON.SET", key, "$", json.dumps(documents[key]))]
        return [("DEL", key), *(set_command(on, key, *item) for item in documents[key].items())]
    if draw < 0.6 or field == "title":
        documents[key][field] = random_value(chance, field)
        return [set_command(on, key, field, documents[key][field])]
    if draw < 0.75:
        documents[key].pop(field, None)
        if on == "JSON":
            return [("JSON.DEL", key, f"$.{field}")]
        return [chance.choice([("HDEL", key, field), ("HPEXPIREAT", key, 1, "FIELDS", 1, field)])]
    if draw < 0.85 and renames:
        target = chance.choice(keys)
        documents[target] = documents.pop(key)
        return [("RENAME", key, target)]
    del documents[key]
    return chance.choice([[("DEL", key)], [("PEXPIREAT", key, 1)], [("SET", key, "text"), ("UNLINK", key)]])


def edit_distance(a, b):
    row = list(range(len(b) + 1))
    for i, x in enumerate(a, 1):
        diagonal, row[0] = row[0], i
        for j, y in enumerate(b, 1):
            diagonal, row[j] = row[j], min(row[j] + 1, row[j - 1] + 1, diagonal + (x != y))
    return row[-1]


def kilometers(place, longitude, latitude):
    (x, y), (u, v) = map(math.radians, map(float, place.split(","))), map(math.radians, (longitude, latitude))
    return 2 * 6372.797560856 * math.asin(math.sqrt(math.sin((y - v) / 2) ** 2 + math.cos(y) * math.cos(v) * math.sin((x - u) / 2) ** 2))


def distance(document):
    """From the origin, which is the parameter $origin."""
    return sum(x * x for x in document["v"])


def random_text_condition(chance):
    word, other = chance.choice(WORDS), chance.choice(WORDS)
    field = chance.choice(["title", "body"])
    if chance.random() < 0.2:
        return f'@{field}:"{word} {other}"', lambda d: f" {word} {other} " in f" {d.get(field, '')} "
    text, matches = chance.choice([
        (word, word.__eq__),
        (word[:2] + "*", lambda w: w.startswith(word[:2])),
        ("*" + word[-2:], lambda w: w.endswith(word[-2:])),
        (f"*{word[1:3]}*", lambda w: word[1:3] in w),
        (f"w'?{word[1]}*{word[-1]}'", lambda w: fnmatch.fnmatch(w, f"?{word[1]}*{word[-1]}")),
        (f"%{word}%", lambda w: edit_distance(w, word) <= 1),
        (f"%%{word}%%", lambda w: edit_distance(w, word) <= 2),
    ])  # fmt: skip
    scope, fields = chance.choice([("", ["title", "body"]), (f"@{field}:", [field])])
    return scope + text, lambda d: any(matches(w) for name in fields for w in d.get(name, "").split())


def random_query(chance, depth=3):
    """The text of a query in dialect 2, and a function that says whether a document matches it."""
    draw = chance.random()
    if depth > 0 and draw < 0.55:
        (a, first), (b, second) = random_query(chance, depth - 1), random_query(chance, depth - 1)
        return chance.choice([
            (f"({a} {b})", lambda d: first(d) and second(d)),
            (f"({a} | {b})", lambda d: first(d) or second(d)),
            (f"({a} -{b})", lambda d: first(d) and not second(d)),
            (f"({a} ~{b})", first),
            (f"(-{a})", lambda d: not first(d)),
        ])  # fmt: skip
    if draw < 0.75:
        return random_text_condition(chance)
    tags, (low, high), radius = chance.sample(TAGS, 2), sorted(chance.sample(range(-22, 22), 2)), chance.randint(1, 600)

    def tags_of(document):
        return document["tags"].split(",") if "tags" in document else []

    return chance.choice([
        (f"@tags:{{{' | '.join(tags)}}}", lambda d: bool(set(tags) & set(tags_of(d)))),
        ("@tags:{ca*}", lambda d: "cab" in tags_of(d)),
        ("ismissing(@tags)", lambda d: "tags" not in d),
        (f"@n:[{low} ({high}]", lambda d: low <= d.get("n", math.inf) < high),
        (f"@n>{low}", lambda d: d.get("n", -math.inf) > low),
        (f"@n!={low}", lambda d: d.get("n") != low),
        (f"@place:[0.3 45.2 {radius} km]", lambda d: "place" in d and kilometers(d["place"], 0.3, 45.2) <= radius),
        (f"@v:[VECTOR_RANGE {radius} $origin]", lambda d: "v" in d and distance(d) <= radius),
    ])  # fmt: skip


def check_random_query(chance, client, index, documents):
    """Returns the number of matches."""
    text, matches = random_query(chance)
    expected = {key: document for key, document in documents.items() if matches(document)}

    def search(query, *arguments):
        total, *keys = client.ok(
            "FT.SEARCH", index, query, "NOCONTENT", *arguments, "TIMEOUT", 0, "DIALECT", 2, "PARAMS", 2, "origin", bytes(8)
        )
        keys = [key.decode() for key in keys]
        assert len(set(keys)) == len(keys) and set(keys) <= set(expected), (query, keys, sorted(expected))
        return total, keys

    draw = chance.random()
    if draw < 0.2:
        nearest = sorted(distance(d) for d in expected.values() if "v" in d)[:4]
        total, keys = search(f"({text})=>[KNN 4 @v $origin AS d]", "SORTBY", "d")
        assert (total, [distance(documents[key]) for key in keys]) == (len(nearest), nearest), (text, keys, nearest)
    elif draw < 0.4:
        ordered = sorted((d.get("n", -math.inf) for d in expected.values()), reverse=True)[2:7]
        total, keys = search(text, "SORTBY", "n", "DESC", "LIMIT", 2, 5)
        assert (total, [documents[key].get("n", -math.inf) for key in keys]) == (len(expected), ordered), (text, total, keys)
    else:
        total, keys = search(text, "LIMIT", 0, 10_000)
        assert (total, sorted(keys)) == (len(expected), sorted(expected)), (text, total, set(expected) - set(keys))
    return len(expected)
