const assert = require("node:assert/strict");

exports.check = async ({ cf, cms, topK, tDigest }) => {
  assert.equal(await cf.reserve("cuckoo", 100, { BUCKETSIZE: 4, EXPANSION: 2 }), "OK");
  assert.deepEqual([await cf.add("cuckoo", "a"), await cf.addNX("cuckoo", "a")], [true, false]);
  assert.deepEqual(await cf.insert("cuckoo", ["a", "b"]), [true, true]);
  assert.deepEqual(await cf.insertNX("cuckoo", ["b", "c"]), [0, 1]);
  assert.deepEqual([await cf.count("cuckoo", "a"), await cf.del("cuckoo", "c"), await cf.exists("cuckoo", "c")], [2, true, false]);
  assert.equal((await cf.info("cuckoo"))["Number of items deleted"], 1);

  await cms.initByDim("{c}1", 200, 7);
  await cms.initByProb("{c}2", 0.01, 0.01);
  assert.deepEqual(await cms.incrBy("{c}1", { item: "a", incrementBy: 3 }), [3]);
  await cms.merge("{c}2", [{ name: "{c}1", weight: 2 }]);
  assert.deepEqual(await cms.query("{c}2", ["a", "z"]), [6, 0]);
  assert.deepEqual({ ...(await cms.info("{c}2")) }, { width: 200, depth: 7, count: 6 });

  await topK.reserve("top", 2, { width: 50, depth: 4, decay: 0.9 });
  assert.deepEqual(await topK.add("top", ["a", "b", "a"]), [null, null, null]);
  assert.deepEqual(await topK.incrBy("top", { item: "c", incrementBy: 5 }), ["b"]);
  assert.deepEqual(await topK.listWithCount("top"), [{ item: "c", count: 5 }, { item: "a", count: 2 }]);
  assert.deepEqual(await topK.query("top", ["a", "b"]), [true, false]);
  assert.equal((await topK.info("top")).decay, 0.9);

  await tDigest.create("{d}1");
  assert.ok(Number.isNaN(await tDigest.min("{d}1")));
  await tDigest.add("{d}1", [1, 2, 3, 4, 5]);
  await tDigest.merge("{d}2", "{d}1");
  assert.deepEqual([await tDigest.max("{d}2"), await tDigest.trimmedMean("{d}2", 0, 1)], [5, 3]);
  assert.deepEqual([await tDigest.quantile("{d}2", [0.5]), await tDigest.cdf("{d}2", [3])], [[3], [0.5]]);
  assert.deepEqual([await tDigest.rank("{d}2", [2]), await tDigest.byRevRank("{d}2", [0, 9])], [[1], [5, -Infinity]]);
  assert.equal((await tDigest.info("{d}2")).Observations, 5);
};
