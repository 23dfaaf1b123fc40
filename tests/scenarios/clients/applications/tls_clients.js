// ioredis and node-redis in a cluster that speaks TLS only, whose nodes change roles. What both have written is there afterwards.
const fs = require('fs');
const assert = require('assert');
const Redis = require('ioredis');
const { createClient, createCluster } = require('redis');
const interruption = require('./interruption');

const [authority, certificate, key, ...ports] = process.argv.slice(2);
const tls = { ca: fs.readFileSync(authority), cert: fs.readFileSync(certificate), key: fs.readFileSync(key) };

(async () => {
  const single = new Redis({ port: ports[0], tls });
  assert.strictEqual(await single.ping(), 'PONG');
  single.disconnect();

  const url = (port) => `rediss://127.0.0.1:${port}`;
  const client = createClient({ url: url(ports[0]), socket: { tls: true, ...tls } });
  await client.connect();
  assert.strictEqual(await client.ping(), 'PONG');
  await client.disconnect();

  const first = new Redis.Cluster(ports.map((port) => ({ host: '127.0.0.1', port })), { redisOptions: { tls } });
  const second = createCluster({ rootNodes: ports.map((port) => ({ url: url(port) })), defaults: { socket: { tls: true, ...tls } } });
  second.on('error', () => {});
  await second.connect();
  await first.set('a', 'x'.repeat(100000));
  await second.set('b', 'y'.repeat(100000));
  await interruption();
  assert.strictEqual((await second.get('a')).length, 100000);
  assert.strictEqual((await first.get('b')).length, 100000);
  first.disconnect();
  await second.disconnect();
})().catch((error) => {
  console.error(error);
  process.exit(1);
});
