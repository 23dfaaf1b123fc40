// node-redis: scripts and functions as methods of the client, in RESP2 and RESP3; functions outlive a restart of the server.
const assert = require('node:assert/strict');
const { createClient, defineScript, RESP_TYPES } = require('redis');
const interruption = require('./interruption');

const keyAndNumber = {
  NUMBER_OF_KEYS: 1,
  parseCommand(parser, key, number) {
    parser.pushKey(key);
    parser.push(String(number));
  },
  transformReply: (reply) => reply,
};
const LIBRARY = `#!lua name=shop
local function sell(keys, args)
  return redis.call('HINCRBY', keys[1], 'sold', args[1])
end
redis.register_function('sell', sell)
redis.register_function{function_name = 'report', flags = {'no-writes'}, callback = function(keys)
  redis.setresp(3)
  return redis.call('HGETALL', keys[1])
end}`;

async function main() {
  const open = (RESP) =>
    createClient({
      url: `redis://127.0.0.1:${process.argv[2]}`,
      RESP,
      scripts: { add: defineScript({ SCRIPT: "return redis.call('INCRBY', KEYS[1], ARGV[1])", ...keyAndNumber }) },
      functions: { shop: { sell: keyAndNumber, report: { ...keyAndNumber, IS_READ_ONLY: true, parseCommand: (parser, key) => parser.pushKey(key) } } },
    })
      .on('error', () => {}) // that the server is gone for a moment
      .connect();
  const [two, three] = [await open(2), await open(3)];

  assert.equal(await two.functionLoad(LIBRARY), 'shop');
  assert.equal(await two.add('sum', 2), 2);
  assert.equal(await two.shop.sell('apples', 5), 5);
  await interruption();
  assert.equal(await two.add('sum', 3), 5);
  assert.deepEqual(await three.multi().add('sum', 1).add('sum', 1).exec(), [6, 7]);
  assert.equal(await three.shop.sell('apples', 1), 6);
  assert.deepEqual(await two.shop.report('apples'), ['sold', '6']);
  assert.deepEqual({ ...(await three.shop.report('apples')) }, { sold: '6' });

  const [library] = await three.functionListWithCode();
  assert.equal(library.library_code, LIBRARY);
  const saved = await two.withTypeMapping({ [RESP_TYPES.BLOB_STRING]: Buffer }).functionDump();
  await two.functionFlush();
  await assert.rejects(two.shop.sell('apples', 1), /Function not found/);
  await two.functionRestore(saved);
  assert.equal(await two.shop.sell('apples', 1), 7);
  for (const client of [two, three]) client.destroy();
}
main();
