const assert = require("node:assert/strict");

exports.check = async ({ json }) => {
  assert.equal(await json.set("{d}1", "$", { n: 1, list: [1, "ä"], in: { n: 2.5, on: false, text: "ab" } }), "OK");
  assert.equal(await json.set("{d}1", "$.n", 5, { condition: "NX" }), null);
  assert.equal(await json.mSet([{ key: "{d}2", path: "$", value: { n: null } }, { key: "{d}1", path: "$.n", value: 2 }]), "OK");
  assert.equal(await json.merge("{d}2", "$", { other: [1.5] }), "OK");
  assert.deepEqual(await json.get("{d}2"), { n: null, other: [1.5] });
  assert.deepEqual(await json.mGet(["{d}1", "{d}3"], "$.n"), [[2], null]);
  assert.deepEqual(await json.numIncrBy("{d}1", "$..n", 1), [3, 3.5]);
  assert.deepEqual(await json.numMultBy("{d}1", "$.n", 2), [6]);
  assert.deepEqual(await json.type("{d}1", { path: "$..n" }), ["integer", "number"]);
  assert.equal(await json.type("{d}3"), null);
  assert.deepEqual(await json.toggle("{d}1", "$.in.on"), [1]);
  assert.deepEqual(await json.strAppend("{d}1", "c", { path: "$..text" }), [3]);
  assert.equal(await json.strLen("{d}1", { path: ".in.text" }), 3);
  assert.deepEqual(await json.arrAppend("{d}1", "$.list", { a: 1 }, 4), [4]);
  assert.deepEqual(await json.arrInsert("{d}1", "$.list", 0, null), [5]);
  assert.deepEqual(await json.arrIndex("{d}1", "$.list", "ä"), [2]);
  assert.deepEqual(await json.arrPop("{d}1", { path: "$.list", index: -2 }), [{ a: 1 }]);
  assert.deepEqual(await json.arrTrim("{d}1", "$.list", 1, 2), [2]);
  assert.deepEqual(await json.arrLen("{d}1", { path: "$.list" }), [2]);
  assert.deepEqual(await json.objKeys("{d}1"), ["n", "list", "in"]);
  assert.equal(await json.objLen("{d}3"), null);
  assert.equal(await json.debugMemory("{d}3"), 0);
  assert.equal(await json.clear("{d}1"), 1);
  assert.deepEqual([await json.del("{d}1"), await json.forget("{d}1")], [1, 0]);
};
