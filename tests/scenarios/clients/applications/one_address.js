// Socket.IO's adapter, connect-redis and BullMQ use the proxy-ports of two nodes as one standalone server. Meanwhile the cluster
// grows, shrinks and restarts its other nodes. No request fails, no message is lost, and every job runs once.
const assert = require('node:assert/strict');
const { once } = require('node:events');
const { createServer } = require('node:http');
const { setTimeout: pause } = require('node:timers/promises');
const { createAdapter } = require('@socket.io/redis-adapter');
const { Queue, QueueEvents, Worker } = require('bullmq');
const { RedisStore } = require('connect-redis');
const Redis = require('ioredis');
const { createClient } = require('redis');
const { Server } = require('socket.io');
const { io } = require('socket.io-client');
const interruption = require('./interruption');

const ports = process.argv.slice(2).map(Number);
const connect = (port) => new Redis(port, '127.0.0.1', { maxRetriesPerRequest: null });

// Each of these returns a function for one round of work.
async function chat() {
  const [near, far] = ports.map((port) => new Server(createServer(), { adapter: createAdapter(connect(port), connect(port), { requestsTimeout: 60000 }) }));
  await once(far.httpServer.listen(0, '127.0.0.1'), 'listening');
  const browser = io(`ws://127.0.0.1:${far.httpServer.address().port}`, { transports: ['websocket'] });
  await new Promise((resolve) => browser.on('connect', resolve));
  await Promise.all([near, far].map((server) => server.of('/').adapter.subClient.ping()));
  return async (round) => {
    near.emit('news', round);
    assert.equal(await new Promise((resolve) => browser.once('news', resolve)), round);
    assert.equal((await near.fetchSockets()).length, 1); // it counts the servers with PUBSUB NUMSUB
  };
}

async function sessions() {
  const store = new RedisStore({ client: await createClient({ socket: { host: '127.0.0.1', port: ports[0] } }).connect() });
  const ids = ['a', 'b', 'c', 'd', 'e'];
  return async (round) => {
    await Promise.all(ids.map((id) => store.set(id, { cookie: {}, round })));
    assert.deepEqual((await store.all()).map((session) => session.round), ids.map(() => round));
    await store.clear();
    assert.equal(await store.length(), 0);
  };
}

async function jobs(tag) {
  const options = (port) => ({ connection: connect(port), prefix: `{${tag}}` });
  const [queue, events] = [Queue, QueueEvents].map((Kind) => new Kind('images', options(ports[0])));
  let runs = 0;
  const worker = new Worker('images', async () => ++runs, options(ports[1]));
  for (const part of [queue, events, worker]) part.on('error', (error) => assert.fail(error));
  await Promise.all([events.waitUntilReady(), worker.waitUntilReady()]);
  return async (round) => {
    const job = await queue.add('resize', {}, { removeOnComplete: 10 });
    assert.equal(await job.waitUntilFinished(events), round);
  };
}

async function main() {
  const programs = await Promise.all([chat(), sessions(), jobs('a'), jobs('b'), jobs('c')]);
  let over = false;
  interruption().then(() => (over = true));
  await Promise.all(
    programs.map(async (work) => {
      let round = 0;
      while (!over) await Promise.all([work(++round), pause(50)]);
      await work(++round);
    }),
  );
  process.exit();
}
main();
