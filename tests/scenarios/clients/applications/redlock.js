// Redlock with three servers, one of which ends: a lock has one holder, is extended, given back, and gone after its time.
const assert = require('node:assert/strict');
const { once } = require('node:events');
const Redis = require('ioredis');
const Redlock = require('redlock');
const interruption = require('./interruption');

async function main() {
  // A server that is gone is passed over at once.
  const servers = process.argv.slice(2).map((port) => new Redis(port, { enableOfflineQueue: false, maxRetriesPerRequest: 0 }));
  await Promise.all(servers.map((server) => once(server, 'ready')));
  for (const server of servers) server.on('error', () => {});
  const locks = new Redlock(servers, { retryCount: 0 });
  const patient = new Redlock(servers, { retryCount: -1, retryDelay: 20 });
  const isTaken = { name: 'LockError' };

  let lock = await locks.lock(['account:1', 'account:2'], 30000);
  await assert.rejects(locks.lock('account:2', 30000), isTaken);
  await interruption();
  await assert.rejects(locks.lock('account:1', 30000), isTaken);
  lock = await lock.extend(60000);
  for (const server of servers.slice(1)) assert.ok((await server.pttl('account:1')) > 30000);
  await lock.unlock();

  // Twenty want it; nobody has it while another does.
  let holders = 0;
  let turns = 0;
  await Promise.all(
    Array.from({ length: 20 }, async () => {
      const mine = await patient.lock('account:1', 30000);
      assert.equal(++holders, 1);
      await new Promise(setImmediate);
      --holders;
      ++turns;
      await mine.unlock();
    }),
  );
  assert.equal(turns, 20);

  await locks.lock('forgotten', 100);
  await (await patient.lock('forgotten', 30000)).unlock();
  for (const server of servers) server.disconnect();
}
main();
