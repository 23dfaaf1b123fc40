// A vector store of @langchain/redis: langchain.js PORT write|read.
const assert = require("node:assert/strict");
const { RedisVectorStore } = require("@langchain/redis");
const { createClient, SchemaFieldTypes } = require("redis");

const WORDS = ["cat", "dog", "car"];
const embed = (text) => WORDS.map((word) => text.split(word).length - 1 + 0.01);
const embeddings = { embedQuery: async (text) => embed(text), embedDocuments: async (texts) => texts.map(embed) };

async function main(port, phase) {
  const redisClient = createClient({ url: `redis://127.0.0.1:${port}` });
  await redisClient.connect();
  const customSchema = { kind: { type: SchemaFieldTypes.TAG }, year: { type: SchemaFieldTypes.NUMERIC } };
  const store = new RedisVectorStore(embeddings, { redisClient, indexName: "notes", customSchema });
  if (phase === "write") {
    await store.addDocuments([
      { pageContent: "a cat sleeps", metadata: { kind: "animal", year: 2020 } },
      { pageContent: "a dog chases a cat", metadata: { kind: "animal", year: 2024 } },
      { pageContent: "a car stops", metadata: { kind: "machine", year: 2024 } },
    ]);
  }
  const texts = (documents) => documents.map((document) => document.pageContent);
  assert.deepEqual(texts(await store.similaritySearch("cat", 2)), ["a cat sleeps", "a dog chases a cat"]);
  const filter = { kind: "animal", year: { min: 2023 } };
  const found = await store.similaritySearchVectorWithScoreAndMetadata(embed("car"), 3, filter);
  assert.deepEqual(texts(found.map(([document]) => document)), ["a dog chases a cat"]);
  if (phase === "read") {
    await store.delete({ deleteAll: true });
    assert.equal(await store.checkIndexExists(), false);
    assert.equal(await redisClient.dbSize(), 0);
  }
  await redisClient.quit();
  console.log("passed");
}

main(...process.argv.slice(2)).catch((error) => {
  console.error(error);
  process.exit(1);
});
