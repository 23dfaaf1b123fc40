// node-redis finds the primary through Sentinel, and counts there until it is killed.
const {setTimeout} = require('node:timers/promises');
const {createSentinel} = require('redis');

const sentinelRootNodes = process.env.SENTINELS.split(' ').map((address) => {
  const [host, port] = address.split(':');
  return {host, port: Number(port)};
});
// Without these, the library never notices a node that has become unreachable.
const timeouts = {
  pingInterval: 500,
  socket: {connectTimeout: 1000, socketTimeout: 2000}
};
const client = createSentinel({
  name: 'mymaster',
  sentinelRootNodes,
  nodeClientOptions: {password: process.env.PASSWORD, database: 1, ...timeouts},
  sentinelClientOptions: {password: process.env.SENTINEL_PASSWORD, ...timeouts},
});
client.on('error', (error) => console.log(error.message));

(async () => {
  await client.connect();
  for (;;) {
    await client.incr('node-redis').catch((error) => console.log(error.message));
    await setTimeout(100);
  }
})();
