"""JSON documents. The paths are legacy ones, because "$" begins a placeholder in a template."""

import json

TYPE = b"ReJSON-RL"
KEY = "json"
TEMPLATES = {
    "json.arrappend": "JSON.ARRAPPEND $json (.list|..list) $small [$document]",
    "json.arrinsert": "JSON.ARRINSERT $json (.list|..list) (0|-1|3) $small",
    "json.arrpop": "JSON.ARRPOP $json (.list|..list) [0|2]",
    "json.arrtrim": "JSON.ARRTRIM $json ..list (0|1) (-2|-1)",
    "json.clear": "JSON.CLEAR $json (.in|..n)",
    "json.del": "JSON.DEL $json (.in.text|..on|.other)",
    "json.forget": "JSON.FORGET $json (.in.*|.other)",
    "json.merge": 'JSON.MERGE $json (.|.in) ($document|{"n":null,"other":{"on":false}})',
    "json.mset": "JSON.MSET $json2 . $document $json2 .n $small $json .other $document",
    "json.numincrby": "JSON.NUMINCRBY $json (.n|..n) $float",
    "json.nummultby": "JSON.NUMMULTBY $json ..n $float",
    "json.numpowby": "JSON.NUMPOWBY $json ..n (0|2|0.5)",
    "json.set": "JSON.SET $json (. $document NX|.in $document|.other $small [NX|XX])",
    "json.strappend": 'JSON.STRAPPEND $json ..text "more"',
    "json.toggle": "JSON.TOGGLE $json ..on",
}


def _document(records):
    return {"list": [{"n": i, "on": True, "text": "t" * (i % 90)} for i in range(records)], "n": 1.5, "in": {"list": [1], "text": "\n"}}


def small(key):
    return [("JSON.SET", key, "$", json.dumps(_document(3)))]


def large(key):
    names = {f"name {i}": i for i in range(500)}
    return [("JSON.SET", key, "$", json.dumps({**_document(2000), "names": names, "text": "long " * 40_000}))]
