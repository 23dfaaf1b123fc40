const assert = require("node:assert/strict");

exports.check = async ({ ts }) => {
  assert.equal(await ts.create("{a}raw", { RETENTION: 1000, DUPLICATE_POLICY: "LAST", LABELS: { room: "hall" } }), "OK");
  await ts.create("{a}sums");
  await ts.createRule("{a}raw", "{a}sums", "SUM", 10);
  assert.deepEqual(await ts.mAdd([1, 2, 11].map((timestamp) => ({ key: "{a}raw", timestamp, value: 2 }))), [1, 2, 11]);
  assert.equal(await ts.incrBy("{a}raw", 1.5, { TIMESTAMP: 12 }), 12);
  assert.deepEqual(await ts.get("{a}raw"), { timestamp: 12, value: 3.5 });
  assert.deepEqual(await ts.range("{a}sums", "-", "+"), [{ timestamp: 0, value: 4 }]);
  assert.deepEqual(await ts.revRange("{a}raw", 0, 20, { COUNT: 1 }), [{ timestamp: 12, value: 3.5 }]);
  const info = await ts.info("{a}raw");
  assert.deepEqual([info.totalSamples, info.rules[0].timeBucket, info.labels], [4, 10, [{ name: "room", value: "hall" }]]);
  assert.equal(await ts.del("{a}raw", 11, 12), 2);

  await ts.add("b", 2, 10, { LABELS: { room: "hall" } });
  assert.deepEqual([...(await ts.queryIndex("room=hall"))].sort(), ["b", "{a}raw"]);
  assert.deepEqual((await ts.mGet("room=hall")).b.sample, { timestamp: 2, value: 10 });
  assert.deepEqual((await ts.mRange("-", "+", "room=hall")).b, [{ timestamp: 2, value: 10 }]);
  const groups = await ts.mRangeWithLabelsGroupBy("-", "+", "room=hall", { label: "room", REDUCE: "SUM" });
  assert.deepEqual(groups["room=hall"].samples, [{ timestamp: 1, value: 2 }, { timestamp: 2, value: 12 }]);
};
