// node-redis, unmodified, over RESP2 and RESP3: the second Node client, with its own parser. What
// it shares with ioredis is tested there; here is what its typed interface makes of the replies.
// Environment as for ioredis_test.mjs.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { after, before, beforeEach, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

const require = createRequire(process.env.QUORATE_TEST_MODULES + "/");
const { createClient } = require("redis");
const url = `redis://${process.env.QUORATE_TEST_HOST}:${process.env.QUORATE_TEST_PORT}`;

for (const RESP of [2, 3]) {
  describe(`node-redis over RESP${RESP}`, () => {
    let client;
    before(async () => { client = await createClient({ url, RESP, name: "tester" }).connect(); });
    after(() => client.close());
    beforeEach(async () => assert.equal(await client.flushAll(), "OK"));

    test("connects with a name", async () => {
      assert.equal(await client.clientGetName(), "tester");
      assert.ok(await client.clientId() > 0);
      assert.equal(await client.ping(), "PONG");
    });

    test("JSON documents", async () => {
      assert.equal(await client.json.set("k", "$", { name: "é", n: 1, tags: ["a"] }), "OK");
      assert.deepEqual(await client.json.numIncrBy("k", "$.n", 2), [3]);
      assert.deepEqual(await client.json.arrAppend("k", "$.tags", "b", { c: 1 }), [3]);
      assert.deepEqual(await client.json.arrPop("k", { path: "$.tags" }), [{ c: 1 }]);
      assert.deepEqual(await client.json.type("k", { path: "$.n" }), ["integer"]);
      assert.equal(await client.json.merge("k", "$", { name: null }), "OK");
      assert.deepEqual(await client.json.get("k"), { n: 3, tags: ["a", "b"] });
      assert.equal(await client.json.mSet(["a", "b"].map((key) => ({ key, path: "$", value: { n: key } }))), "OK");
      assert.deepEqual(await client.json.mGet(["a", "none", "b", "k"], "$.n"), [["a"], null, ["b"], [3]]);
    });

    test("Bloom filters and count-min sketches", async () => {
      assert.equal(await client.bf.reserve("seen", 0.001, 100), "OK");
      assert.deepEqual(await client.bf.mAdd("seen", ["a", "a"]), [true, false]);
      assert.equal(await client.bf.exists("seen", "b"), false);
      assert.equal((await client.bf.info("seen")).Capacity, 100);
      for (const key of ["a", "b"]) assert.equal(await client.cms.initByDim(key, 100, 3), "OK");
      assert.deepEqual(await client.cms.incrBy("a", { item: "x", incrementBy: 4 }), [4]);
      assert.equal(await client.cms.merge("b", [{ name: "a", weight: 2 }]), "OK");
      assert.deepEqual({ ...await client.cms.info("b") }, { width: 100, depth: 3, count: 8 });
    });

    test("strings", async () => {
      assert.equal(await client.set("k", "v", { EX: 100, NX: true }), "OK");
      assert.equal(await client.set("k", "w", { NX: true }), null);
      assert.equal(await client.set("k", "w", { XX: true, GET: true, KEEPTTL: true }), "v");
      assert.equal(await client.ttl("k"), 100);
      assert.equal(await client.mSet({ a: "1", b: "2" }), "OK");
      assert.deepEqual(await client.mGet(["a", "none", "b"]), ["1", null, "2"]);
      assert.equal(await client.incrBy("a", 41), 42);
      assert.equal(await client.append("b", "3"), 2);
      assert.equal(await client.exists(["a", "b", "none"]), 2);
      assert.equal(await client.del(["a", "b"]), 2);
      const message = "ERR value is not an integer or out of range";
      await assert.rejects(client.incr("k"), { message });
    });

    test("keyspace", async () => {
      await client.mSet(Array.from({ length: 300 }, (_, i) => [`user:${i}`, "v"]));
      const seen = new Set();
      const options = { MATCH: "user:*", COUNT: 10, TYPE: "string" };
      for await (const keys of client.scanIterator(options)) {
        keys.forEach((key) => seen.add(key));
      }
      assert.equal(seen.size, 300);
      assert.equal(await client.dbSize(), 300);
      assert.equal(await client.expire("user:1", 100, "NX"), 1);
      assert.equal(await client.persist("user:1"), 1);
    });

    test("server replies as its transformers expect them", async () => {
      assert.equal((await client.configGet("maxmemory-policy"))["maxmemory-policy"], "noeviction");
      assert.match(await client.info("server"), /redis_version:/);
      const [get] = await client.commandInfo(["get"]);
      assert.equal(get.name, "get");
      assert.equal(get.arity, 2);
      assert.deepEqual(await client.commandGetKeys(["GET", "k"]), ["k"]);
      assert.ok((await client.commandList()).includes("get"));
    });

    test("concurrent commands go out as one pipeline and come back in order", async () => {
      const replies = await Promise.all(Array.from({ length: 1000 }, () => client.incr("hits")));
      assert.deepEqual(replies, Array.from({ length: 1000 }, (_, i) => i + 1));
    });
  });
}

describe("the client-side cache of node-redis", () => {
  // In a cluster, the writer is connected to another node than the reader.
  const lastNode = process.env.QUORATE_TEST_NODES?.split(" ").at(-1);
  const keys = Array.from({ length: 12 }, (_, i) => `cached:${i}`);
  let reader, writer;
  before(async () => {
    reader = await createClient({ url, RESP: 3, clientSideCache: { ttl: 0 } }).connect();
    writer = await createClient({ url: lastNode ? `redis://${lastNode}` : url }).connect();
  });
  after(() => Promise.all([reader.close(), writer.close()]));

  async function becomes(key, expected) {
    const deadline = Date.now() + 30_000;
    while (await reader.get(key) !== expected && Date.now() < deadline) await sleep(10);
    assert.equal(await reader.get(key), expected);
  }

  test("answers a repeated read", async () => {
    const hits = reader.clientSideCache.stats().hitCount;
    for (let i = 0; i < 10; i++) assert.equal(await reader.get("never written"), null);
    assert.ok(reader.clientSideCache.stats().hitCount > hits);
  });

  test("drops what another client changes or flushes", async () => {
    for (const key of keys) {
      assert.equal(await reader.get(key), null);
      await writer.set(key, "new");
      await becomes(key, "new");
    }
    await writer.flushAll();
    for (const key of keys) await becomes(key, null);
  });

  test("drops what its own transaction changes", async () => {
    for (const key of keys) {
      assert.equal(await reader.get(`own ${key}`), null);
      assert.deepEqual(await reader.multi().get(`own ${key}`).incr(`own ${key}`).exec(), [null, 1]);
      await becomes(`own ${key}`, "1");
    }
  });
});
