const assert = require("node:assert/strict");

const float = (x) => Buffer.from(new Float32Array([x]).buffer);

exports.check = async (client) => {
  const v = { type: "VECTOR", ALGORITHM: "HNSW", TYPE: "FLOAT32", DIM: 1, DISTANCE_METRIC: "L2" };
  assert.equal(await client.ft.create("books", { title: "TEXT", shelf: "TAG", year: { type: "NUMERIC", SORTABLE: true }, v }), "OK");
  for (const [i, title] of ["running water", "runs in winter", "still water"].entries())
    await client.hSet(`book:${i}`, { title, shelf: "ab"[i % 2], year: 2000 + i, v: float(2 * i) });

  const found = await client.ft.search("books", "run", { SORTBY: { BY: "year", DIRECTION: "DESC" }, RETURN: "title" });
  assert.deepEqual(found.documents.map(({ id, value }) => [id, value.title]), [["book:1", "runs in winter"], ["book:0", "running water"]]);
  const nearest = await client.ft.search("books", "@shelf:{a}=>[KNN 1 @v $v]", { PARAMS: { v: float(3) } });
  assert.deepEqual(nearest.documents.map(({ id }) => id), ["book:2"]);
  assert.equal(Number((await client.ft.info("books")).num_docs), 3);

  const STEPS = [
    { type: "GROUPBY", properties: "@shelf", REDUCE: { type: "COUNT", AS: "n" } },
    { type: "SORTBY", BY: { BY: "@n", DIRECTION: "DESC" } },
  ];
  const groups = await client.ft.aggregate("books", "*", { STEPS });
  assert.deepEqual(groups.results.map((row) => ({ ...row })), [{ shelf: "a", n: "2" }, { shelf: "b", n: "1" }]);
  const first = await client.ft.aggregateWithCursor("books", "*", { LOAD: "@year", COUNT: 2 });
  const rest = await client.ft.cursorRead("books", first.cursor);
  assert.deepEqual([first.results.length, rest.results.length, Number(rest.cursor)], [2, 1, 0]);

  const fused = await client.ft.hybrid("books", { SEARCH: { query: "winter" }, VSIM: { field: "@v", vector: "$v" }, PARAMS: { v: float(0) } });
  assert.equal(fused.totalResults, 3);
  assert.equal((await client.ft.spellCheck("books", "watr"))[0].suggestions[0].suggestion, "water");
  assert.equal(await client.ft.dictAdd("words", ["b", "a"]), 2);
  assert.equal(await client.ft.sugAdd("titles", "Water", 1, { PAYLOAD: "p" }), 1);
  assert.deepEqual(await client.ft.sugGetWithPayloads("titles", "wa"), [{ suggestion: "Water", payload: "p" }]);
  assert.equal(await client.ft.dropIndex("books", { DD: true }), "OK");
  assert.equal(await client.exists("book:1"), 0);
};
