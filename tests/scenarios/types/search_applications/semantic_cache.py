"""redisvl's semantic cache: semantic_cache.py PORT write|read."""

import sys

from redisvl.extensions.cache.llm import SemanticCache
from redisvl.query.filter import Tag
from redisvl.utils.vectorize import CustomTextVectorizer


def embed(text):
    return [float(word in text.lower()) + 0.01 for word in ("france", "capital", "weather", "peru")]


port, phase = sys.argv[1:]
cache = SemanticCache(
    name="answers",
    redis_url=f"redis://127.0.0.1:{port}",
    vectorizer=CustomTextVectorizer(embed),
    distance_threshold=0.1,
    ttl=3600,
    filterable_fields=[{"name": "user", "type": "tag"}],
)
if phase == "write":
    cache.store("What is the capital of France?", "Paris", metadata={"model": "small"}, filters={"user": "ann"})
    cache.store("What is the capital of Peru?", "Lima", filters={"user": "bob"})

(hit,) = cache.check("France: which city is its capital?", num_results=5)
assert (hit["response"], hit["metadata"]) == ("Paris", {"model": "small"}), hit
assert cache.check("How is the weather?") == []
assert cache.check("Capital of Peru", filter_expression=Tag("user") == "ann") == []
assert cache.check("Capital of Peru", filter_expression=Tag("user") == "bob")[0]["response"] == "Lima"
if phase == "read":
    cache.clear()
    assert cache.check("What is the capital of France?") == []
    cache.delete()
print("passed")
