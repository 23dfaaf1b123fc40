// rate-limiter-flexible: of many requests at once as many pass as may, and a restart of the server forgets none of them.
const assert = require('node:assert/strict');
const Redis = require('ioredis');
const { RateLimiterRedis } = require('rate-limiter-flexible');
const interruption = require('./interruption');

async function main() {
  const storeClient = new Redis(process.argv[2]);
  storeClient.on('error', () => {}); // that the server is gone for a moment
  const limiter = new RateLimiterRedis({ storeClient, points: 10, duration: 60, blockDuration: 120 });
  const passed = async (count) => {
    const outcomes = await Promise.allSettled(Array.from({ length: count }, () => limiter.consume('visitor')));
    return outcomes.filter(({ status }) => status === 'fulfilled').length;
  };

  assert.equal(await passed(7), 7);
  assert.equal((await limiter.get('visitor')).remainingPoints, 3);
  await interruption();
  assert.equal((await limiter.get('visitor')).remainingPoints, 3);
  assert.equal(await passed(20), 3);
  const { msBeforeNext } = await limiter.get('visitor');
  assert.ok(msBeforeNext > 60000 && msBeforeNext <= 120000, `blocked for ${msBeforeNext} ms`);
  await limiter.delete('visitor');
  assert.equal(await passed(1), 1);

  const short = new RateLimiterRedis({ storeClient, keyPrefix: 'short', points: 1, duration: 1 });
  await short.consume('visitor');
  const refusal = await short.consume('visitor').catch((reason) => reason);
  await new Promise((resolve) => setTimeout(resolve, refusal.msBeforeNext + 10));
  await short.consume('visitor');
  storeClient.disconnect();
}
main();
