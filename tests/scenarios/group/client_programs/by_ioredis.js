// ioredis finds the primary through Sentinel, and counts there until it is killed.
const {setTimeout} = require('node:timers/promises');
const Redis = require('ioredis');

const sentinels = process.env.SENTINELS.split(' ').map((address) => {
  const [host, port] = address.split(':');
  return {host, port: Number(port)};
});
// failoverDetector stays off: if +switch-master arrives while ioredis is already reconnecting, it closes the client for
// good.
const client = new Redis({
  sentinels,
  name: 'mymaster',
  db: 1,
  password: process.env.PASSWORD,
  sentinelPassword: process.env.SENTINEL_PASSWORD,
  connectTimeout: 1000,
  sentinelCommandTimeout: 1000,
  socketTimeout: 2000,
});
client.on('error', (error) => console.log(error.message));

(async () => {
  for (;;) {
    await client.incr('ioredis').catch((error) => console.log(error.message));
    await setTimeout(100);
  }
})();
