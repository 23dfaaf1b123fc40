// Runs one program of node_redis/: run.js FILE single|cluster PORT PROTOCOL.
const { createClient, createCluster } = require("redis");

async function main(program, shape, port, protocol) {
  const node = { url: `redis://127.0.0.1:${port}` };
  const RESP = Number(protocol);
  const client = shape === "cluster" ? createCluster({ rootNodes: [node], RESP }) : createClient({ ...node, RESP });
  await client.connect();
  await require(program).check(client, RESP);
  await client.close();
  console.log("passed");
}

main(...process.argv.slice(2)).catch((error) => {
  console.error(error);
  process.exit(1);
});
