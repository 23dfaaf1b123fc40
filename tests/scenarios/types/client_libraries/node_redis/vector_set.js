const assert = require("node:assert/strict");

exports.check = async (client) => {
  assert.equal(await client.vAdd("points", [1, 0], "east", { SETATTR: { n: 1 } }), true);
  assert.equal(await client.vAdd("points", [0, 2], "north"), true);
  assert.deepEqual([await client.vCard("points"), await client.vDim("points")], [2, 2]);
  assert.deepEqual({ ...(await client.vSimWithScores("points", [1, 0])) }, { east: 1, north: 0.5 });
  assert.deepEqual(await client.vSim("points", "north", { FILTER: ".n == 1" }), ["east"]);
  assert.deepEqual(await client.vEmb("points", "north"), [0, 2]);
  assert.equal(await client.vSetAttr("points", "north", { n: 2 }), true);
  assert.deepEqual(await client.vGetAttr("points", "north"), { n: 2 });
  assert.deepEqual((await client.vLinks("points", "east")).at(-1), ["north"]);
  assert.equal((await client.vInfo("points"))["quant-type"], "int8");
  assert.deepEqual((await client.vRandMember("points", 2)).sort(), await client.vRange("points", "-", "+"));
  assert.equal(await client.vRem("points", "east"), true);
};
