import struct

import redis
from redis.commands.search import reducers
from redis.commands.search.aggregation import AggregateRequest, Cursor, Desc
from redis.commands.search.field import NumericField, TagField, TextField, VectorField
from redis.commands.search.hybrid_query import HybridQuery, HybridSearchQuery, HybridVsimQuery
from redis.commands.search.query import Query
from redis.commands.search.suggestion import Suggestion


def check(client, protocol):
    # redis-py's cluster client cannot route FT.HYBRID. A single node answers for the whole cluster.
    node = client.get_default_node().redis_connection if isinstance(client, redis.RedisCluster) else client
    index = node.ft("books")
    vector = VectorField("v", "FLAT", {"TYPE": "FLOAT32", "DIM": 1, "DISTANCE_METRIC": "L2"})
    assert index.create_index([TextField("title"), TagField("shelf"), NumericField("year", sortable=True), vector])
    for i, title in enumerate(["running water", "runs in winter", "still water"]):
        client.hset(f"book:{i}", mapping={"title": title, "shelf": "ab"[i % 2], "year": 2000 + i, "v": struct.pack("<f", 2.0 * i)})

    def ids(query, **parameters):
        found = index.search(query.no_content(), parameters or None)
        return [document.id for document in found.docs] if protocol == 2 else [row["id"] for row in found["results"]]

    assert ids(Query("run").sort_by("year", asc=False)) == ["book:1", "book:0"]
    assert ids(Query("@shelf:{a}=>[KNN 1 @v $v]").dialect(2), v=struct.pack("<f", 3.0)) == ["book:2"]
    assert int(index.info()["num_docs"]) == 3
    assert set(index.tagvals("shelf")) == {"a", "b"}

    def rows(result):
        return [dict(zip(r[::2], r[1::2])) for r in result.rows] if protocol == 2 else [r["extra_attributes"] for r in result["results"]]

    grouped = AggregateRequest("*").group_by("@shelf", reducers.count().alias("n")).sort_by(Desc("@n"))
    assert rows(index.aggregate(grouped)) == [{"shelf": "a", "n": "2"}, {"shelf": "b", "n": "1"}]
    first = index.aggregate(AggregateRequest("*").load("@year").cursor(count=2))
    rest = index.aggregate(first.cursor if protocol == 2 else Cursor(first[1]))
    assert len(rows(rest if protocol == 2 else rest[0])) == 1

    hybrid = HybridQuery(HybridSearchQuery("winter"), HybridVsimQuery("@v", "$v"))
    fused = index.hybrid_search(hybrid, params_substitution={"v": struct.pack("<f", 0)})
    assert (fused.results if protocol == 2 else fused["results"])[0]["__key"] in ("book:1", b"book:1")

    corrections = index.spellcheck("watr")
    assert corrections["watr"][0]["suggestion"] == "water" if protocol == 2 else "water" in corrections["results"]["watr"][0]
    assert index.dict_add("words", "b", "a") == 2 and sorted(index.dict_dump("words")) == ["a", "b"]
    if node is client:
        assert index.sugadd("titles", Suggestion("Water", payload="p"), Suggestion("Winter")) == 2
        assert [(s.string, s.payload) for s in index.sugget("titles", "wa", with_payloads=True)] == [("Water", "p")]
    assert index.dropindex(delete_documents=True)
    assert not any(client.exists(f"book:{i}") for i in range(3))
