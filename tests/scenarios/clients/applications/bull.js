// Bull: jobs that wait or are delayed while the server restarts, and one that fails first, are each done once.
const assert = require('node:assert/strict');
const Queue = require('bull');
const interruption = require('./interruption');

async function main() {
  const queue = new Queue('mail', { redis: { port: Number(process.argv[2]) } });
  queue.on('error', () => {}); // that the server is gone for a moment
  const runs = {};
  queue.process(4, async ({ data }) => {
    runs[data.to] = (runs[data.to] ?? 0) + 1;
    if (data.fails && runs[data.to] === 1) throw new Error('try again');
    return `sent to ${data.to}`;
  });

  const first = await queue.add({ to: 'first' });
  assert.equal(await first.finished(), 'sent to first');

  await queue.pause();
  const jobs = await queue.addBulk(Array.from({ length: 50 }, (_, i) => ({ data: { to: `user ${i}` } })));
  jobs.push(await queue.add({ to: 'later' }, { delay: 300 }));
  jobs.push(await queue.add({ to: 'again', fails: true }, { attempts: 2, backoff: 50 }));
  await interruption();
  await queue.resume();

  const results = await Promise.all(jobs.map((job) => job.finished()));
  assert.deepEqual(results, jobs.map(({ data }) => `sent to ${data.to}`));
  assert.equal(Object.keys(runs).length, 53);
  for (const [to, count] of Object.entries(runs)) assert.equal(count, to === 'again' ? 2 : 1, to);
  const { waiting, active, delayed, failed, completed } = await queue.getJobCounts();
  assert.deepEqual({ waiting, active, delayed, failed, completed }, { waiting: 0, active: 0, delayed: 0, failed: 0, completed: 53 });
  await queue.close();
}
main();
