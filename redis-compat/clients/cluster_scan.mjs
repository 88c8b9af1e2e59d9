// Scans all keys with the cluster clients of ioredis and node-redis, and reads each key, from a replica
// if the cluster lists any. Prints what each client found as JSON: cluster_scan.mjs PORT
//
// It finds the clients in node_modules under QUORATE_TEST_MODULES.

import { createRequire } from "node:module";

const require = createRequire(process.env.QUORATE_TEST_MODULES + "/");
const port = Number(process.argv[2]);

async function withIoredis() {
  const client = new (require("ioredis").Cluster)([{ host: "127.0.0.1", port }], { scaleReads: "slave" });
  await client.ping();
  const keys = [];
  for (const master of client.nodes("master")) {
    for await (const found of master.scanStream({ count: 100 })) keys.push(...found);
  }
  const values = await Promise.all(keys.map((key) => client.get(key)));
  const replicas = client.nodes("slave").length;
  client.disconnect();
  return { keys, values, replicas };
}

async function withNodeRedis() {
  const client = require("redis").createCluster({ rootNodes: [{ url: `redis://127.0.0.1:${port}` }], useReplicas: true });
  await client.connect();
  const keys = [];
  for (const master of client.masters) {
    const node = await client.nodeClient(master);
    for await (const found of node.scanIterator({ COUNT: 100 })) keys.push(...found);
  }
  const values = await Promise.all(keys.map((key) => client.get(key)));
  const replicas = client.replicas.length;
  await client.close();
  return { keys, values, replicas };
}

console.log(JSON.stringify({ ioredis: await withIoredis(), "node-redis": await withNodeRedis() }));
