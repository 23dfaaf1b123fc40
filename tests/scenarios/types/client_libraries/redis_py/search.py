from redis.commands.search.field import NumericField, TagField, TextField
from redis.commands.search.query import Query


def check(client, protocol):
    index = client.ft("books")
    assert index.create_index([TextField("title", weight=2), TagField("kind"), NumericField("year", sortable=True)])
    client.hset("old", mapping={"title": "Running dogs", "kind": "novel", "year": 1978})
    client.hset("new", mapping={"title": "A dog runs", "kind": "poem", "year": 2001})
    result = index.search(Query("dog @year:[1900 +inf]").sort_by("year", asc=False).return_fields("kind").with_scores())
    if protocol == 2:
        assert [(document.id, document.kind) for document in result.docs] == [("new", "poem"), ("old", "novel")]
    else:
        assert [row["extra_attributes"]["kind"] for row in result["results"]] == ["poem", "novel"]
    assert int(index.info()["num_docs"]) == 2
    assert sorted(index.tagvals("kind")) == ["novel", "poem"]
    assert "UNION" in index.explain("dog")
    assert index.profile(Query("dog"))
    assert index.dropindex(delete_documents=True) and not client.exists("old")
