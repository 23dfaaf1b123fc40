// A cluster client has outdated slots after the primary of its key has restarted with a load that does not end.
const assert = require('node:assert/strict');
const { Cluster } = require('ioredis');
const interruption = require('./interruption');

async function main() {
  const nodes = process.argv.slice(2).map((port) => ({ host: '127.0.0.1', port }));
  const cluster = new Cluster(nodes);
  cluster.on('error', () => {}); // that a node is gone for a moment
  assert.equal(await cluster.set('a', 1), 'OK');
  await interruption();
  assert.equal(await cluster.set('{a}after', 1), 'OK');
  cluster.disconnect();
}
main();
