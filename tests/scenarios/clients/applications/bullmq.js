// BullMQ in a cluster whose replica takes over in the midst of the work: every job is done once.
const assert = require('node:assert/strict');
const { Queue, QueueEvents, Worker } = require('bullmq');
const { Cluster } = require('ioredis');
const interruption = require('./interruption');

const nodes = process.argv.slice(2).map((port) => ({ host: '127.0.0.1', port: Number(port) }));
const connect = () => new Cluster(nodes, { redisOptions: { maxRetriesPerRequest: null } });

async function main() {
  const options = () => ({ connection: connect(), prefix: '{bull}' });
  const queue = new Queue('images', options());
  const events = new QueueEvents('images', options());
  const runs = {};
  const worker = new Worker(
    'images',
    async ({ name, data }) => {
      runs[name] = (runs[name] ?? 0) + 1;
      if (data.fails && runs[name] === 1) throw new Error('try again');
      return name.toUpperCase();
    },
    { ...options(), concurrency: 4 },
  );
  for (const part of [queue, events, worker]) part.on('error', () => {}); // that a node is gone
  await Promise.all([events.waitUntilReady(), worker.waitUntilReady()]);

  const add = (name, options, data = {}) => queue.add(name, data, { jobId: name, ...options });
  const jobs = [await add('later', { delay: 500 }), await add('again', { attempts: 2, backoff: 50 }, { fails: true })];
  let interrupted = false;
  const end = interruption().then(() => (interrupted = true));
  for (let i = 0; !interrupted || i < 50; ++i) jobs.push(await add(`image ${i}`));
  await end;

  const results = await Promise.all(jobs.map((job) => job.waitUntilFinished(events)));
  assert.deepEqual(results, jobs.map(({ name }) => name.toUpperCase()));
  for (const { name } of jobs) assert.equal(runs[name], name === 'again' ? 2 : 1, name);
  assert.equal(await queue.getCompletedCount(), jobs.length);
  await Promise.all([worker, events, queue].map((part) => part.close()));
  process.exit(); // the connections are ours to close
}
main();
