// Checkpoints and the store of @langchain/langgraph-checkpoint-redis: langgraph.js PORT write|read.
const assert = require("node:assert/strict");
const { setTimeout } = require("node:timers/promises");
const { emptyCheckpoint, uuid6 } = require("@langchain/langgraph-checkpoint");
const { RedisSaver } = require("@langchain/langgraph-checkpoint-redis");
const { RedisStore } = require("@langchain/langgraph-checkpoint-redis/store");

const vector = (text) => ["tea", "rain"].map((word) => Number(text.includes(word)) + 0.01);
const embed = { embedQuery: async (text) => vector(text), embedDocuments: async (texts) => texts.map(vector) };
const thread = (thread_id) => ({ configurable: { thread_id, checkpoint_ns: "" } });

async function write(saver, store) {
  for (const name of ["talk-1", "talk-2"]) {
    let config = thread(name);
    for (const step of [0, 1, 2]) {
      const versions = { text: step + 1 };
      const checkpoint = { ...emptyCheckpoint(), id: uuid6(step), channel_values: { text: `${name} ${step}` }, channel_versions: versions };
      config = await saver.put(config, checkpoint, { source: "loop", step, parents: {} }, versions);
      // The library sorts checkpoints by the millisecond in which it has saved them.
      const saved = Date.now();
      while (Date.now() === saved) await setTimeout(1);
    }
    await saver.putWrites(config, [["text", "pending"]], "task");
  }
  await store.put(["users", "ann"], "drink", { text: "likes tea" });
  await store.put(["users", "ann"], "weather", { text: "hates rain" });
}

async function history(saver, name, options) {
  const texts = [];
  for await (const tuple of saver.list(thread(name), options)) texts.push(tuple.checkpoint.channel_values.text);
  return texts;
}

async function main(port, phase) {
  const url = `redis://127.0.0.1:${port}`;
  const saver = await RedisSaver.fromUrl(url);
  const store = await RedisStore.fromConnString(url, { index: { dims: 2, embed, fields: ["text"] } });
  if (phase === "write") await write(saver, store);

  const latest = await saver.getTuple(thread("talk-1"));
  assert.equal(latest.checkpoint.channel_values.text, "talk-1 2");
  assert.deepEqual(latest.pendingWrites, [["task", "text", "pending"]]);
  assert.deepEqual(await history(saver, "talk-2"), ["talk-2 2", "talk-2 1", "talk-2 0"]);
  assert.deepEqual(await history(saver, "talk-1", { filter: { step: 1 } }), ["talk-1 1"]);
  assert.deepEqual((await store.get(["users", "ann"], "drink")).value, { text: "likes tea" });
  assert.deepEqual((await store.search(["users"], { query: "rain", limit: 1 })).map((item) => item.key), ["weather"]);
  if (phase === "read") {
    await saver.deleteThread("talk-2");
    assert.deepEqual(await history(saver, "talk-2"), []);
  }
  await saver.end();
  await store.close();
  console.log("passed");
}

main(...process.argv.slice(2)).catch((error) => {
  console.error(error);
  process.exit(1);
});
