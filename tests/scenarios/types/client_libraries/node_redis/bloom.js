const assert = require("node:assert/strict");

exports.check = async (client) => {
  assert.equal(await client.bf.reserve("filter", 0.001, 50, { EXPANSION: 4 }), "OK");
  assert.equal(await client.bf.add("filter", "a"), true);
  assert.deepEqual(await client.bf.mAdd("filter", ["a", "b"]), [false, true]);
  assert.deepEqual(await client.bf.insert("other", ["x"], { CAPACITY: 5, ERROR: 0.01, NONSCALING: true }), [true]);
  assert.equal(await client.bf.exists("filter", "z"), false);
  assert.deepEqual(await client.bf.mExists("filter", ["b", "z"]), [true, false]);
  assert.equal(await client.bf.card("filter"), 2);
  assert.equal((await client.bf.info("filter"))["Expansion rate"], 4);
  assert.equal((await client.bf.scanDump("filter", 0)).iterator, 1);
};
