// Commands that ioredis defines by scripts: sent by their digest, and whole to a server that has forgotten them.
const assert = require('node:assert/strict');
const Redis = require('ioredis');
const interruption = require('./interruption');

async function main() {
  const redis = new Redis(process.argv[2], {
    scripts: {
      take: {
        numberOfKeys: 1,
        lua: `local left = tonumber(redis.call('GET', KEYS[1]) or ARGV[1]) - 1
              if left < 0 then return redis.error_reply('SOLDOUT ' .. KEYS[1]) end
              redis.call('SET', KEYS[1], left)
              return left`,
      },
    },
  });
  redis.on('error', () => {}); // that the server is gone for a moment
  redis.defineCommand('echoAll', { lua: 'return {KEYS, ARGV, {ok = "FINE"}, false, 3.9}' });
  redis.defineCommand('look', { numberOfKeys: 1, lua: "return redis.call('GET', KEYS[1])", readOnly: true });

  assert.equal(await redis.take('tickets', 3), 2);
  assert.deepEqual(await redis.echoAll(2, 'a', 'b', 'ü', ''), [['a', 'b'], ['ü', ''], 'FINE', null, 3]);
  assert.deepEqual(await redis.echoAllBuffer(0, Buffer.from([0, 255])), [[], [Buffer.from([0, 255])], Buffer.from('FINE'), null, 3]);
  await interruption();
  assert.deepEqual(await redis.pipeline().take('tickets', 3).look('tickets').exec(), [[null, 1], [null, '1']]);
  assert.deepEqual(await redis.multi().take('tickets', 3).look('tickets').exec(), [[null, 0], [null, '0']]);
  await assert.rejects(redis.take('tickets', 3), /^ReplyError: SOLDOUT tickets/);
  await redis.script('FLUSH');
  await assert.rejects(redis.take('tickets', 3), /^ReplyError: SOLDOUT tickets/);
  assert.equal(await redis.look('tickets'), '0');
  redis.disconnect();
}
main();
