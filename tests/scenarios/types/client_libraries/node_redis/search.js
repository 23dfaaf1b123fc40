const assert = require("node:assert/strict");

exports.check = async (client) => {
  assert.equal(await client.ft.create("books", { title: "TEXT", year: { type: "NUMERIC", SORTABLE: true } }), "OK");
  await client.hSet("old", { title: "Running dogs", year: 1978 });
  await client.hSet("new", { title: "A dog runs", year: 2001 });
  const result = await client.ft.search("books", "dog", { SORTBY: { BY: "year", DIRECTION: "DESC" } });
  assert.equal(result.total, 2);
  assert.deepEqual(result.documents.map((document) => [document.id, document.value.year]), [["new", "2001"], ["old", "1978"]]);
  assert.equal(Number((await client.ft.info("books")).num_docs), 2);
  assert.deepEqual([...(await client.ft._list())], ["books"]);
  assert.equal(await client.ft.dropIndex("books"), "OK");
};
