// The real BullMQ for bench/queues: node bullmq_jobs.js HOST PORT JOBS_AT_ONCE MILLISECONDS
// Each finished job causes a new one. It prints the number of finished jobs, and the seconds that they took.
const { Queue, Worker } = require("bullmq");

const [host, port, concurrency, milliseconds] = process.argv.slice(2).map((word, i) => (i === 0 ? word : Number(word)));

function fail(error) {
  console.error(error);
  process.exit(1);
}

async function main() {
  const connection = { host, port };
  const queue = new Queue("mail", { connection }).on("error", fail);
  const worker = new Worker("mail", async () => {}, { connection, concurrency }).on("error", fail);
  worker.on("failed", (job, error) => fail(error));
  await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);
  const began = performance.now();
  let added = 0;
  let finished = 0;
  const add = () => queue.add("send", { number: ++added, text: "x".repeat(250) }).catch(fail);
  worker.on("completed", () => {
    const elapsed = performance.now() - began;
    if (elapsed < milliseconds) add();
    if (++finished < added) return;
    console.log(finished, elapsed / 1000);
    process.exit(0);
  });
  // With this backlog, the worker never waits on an empty queue.
  for (let i = 0; i < 4 * concurrency; ++i) add();
}

main().catch(fail);
