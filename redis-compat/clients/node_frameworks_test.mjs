// Frameworks of Node that live on Redis, unmodified, each doing what people use it for.
// Environment as for ioredis_test.mjs.

import assert from "node:assert/strict";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { after, before, describe, test } from "node:test";

const require = createRequire(process.env.QUORATE_TEST_MODULES + "/");
const host = process.env.QUORATE_TEST_HOST;
const port = Number(process.env.QUORATE_TEST_PORT);
const Redis = require("ioredis").Redis;
const db = Number(process.env.QUORATE_TEST_DATABASE ?? 0);
const connect = (options = {}) => new Redis({ host, port, db, ...options });
const later = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

describe("BullMQ", () => {
  const { Queue, QueueEvents, Worker } = require("bullmq");
  const connection = { host, port, db, maxRetriesPerRequest: null };
  let queue, events;
  before(async () => {
    queue = new Queue("work", { connection });
    events = new QueueEvents("work", { connection });
    queue.setMaxListeners(100);
    await events.waitUntilReady();
  });
  after(async () => { await queue.close(); await events.close(); });

  test("does jobs once, in order, late ones later, failing ones again", async () => {
    const done = [];
    let failures = 0;
    const worker = new Worker("work", async (job) => {
      if (job.name === "fails" && failures++ < 2) throw new Error("not yet");
      done.push(job.data.n);
      return job.data.n * 2;
    }, { connection });
    const late = await queue.add("late", { n: 99 }, { delay: 300 });
    const fails = await queue.add("fails", { n: 50 }, { attempts: 3, backoff: 20 });
    const jobs = await queue.addBulk(Array.from({ length: 40 }, (_, n) => ({ name: "j", data: { n } })));
    const results = await Promise.all(jobs.map((job) => job.waitUntilFinished(events, 20000)));
    assert.deepEqual(results, Array.from({ length: 40 }, (_, n) => n * 2));
    assert.equal(await fails.waitUntilFinished(events, 20000), 100);
    assert.equal(await late.waitUntilFinished(events, 20000), 198);
    assert.deepEqual(done.filter((n) => n < 40), Array.from({ length: 40 }, (_, n) => n));
    assert.equal((await queue.getJobCounts("completed")).completed, 42);
    await worker.close();
  });
});

describe("Bull", () => {
  test("does jobs once, in order, late ones later, failing ones again", async () => {
    const Queue = require("bull");
    const queue = new Queue("bull", { redis: { host, port, db } });
    queue.setMaxListeners(100);
    const done = [];
    let failures = 0;
    queue.process(async (job) => {
      if (job.data.fails && failures++ < 2) throw new Error("not yet");
      done.push(job.data.n);
      return job.data.n * 2;
    });
    const late = await queue.add({ n: 99 }, { delay: 300 });
    const fails = await queue.add({ n: 50, fails: true }, { attempts: 3, backoff: 20 });
    const jobs = await queue.addBulk(Array.from({ length: 20 }, (_, n) => ({ data: { n } })));
    const results = await Promise.all(jobs.map((job) => job.finished()));
    assert.deepEqual(results, Array.from({ length: 20 }, (_, n) => n * 2));
    assert.equal(await fails.finished(), 100);
    assert.equal(await late.finished(), 198);
    assert.deepEqual(done.filter((n) => n < 20), Array.from({ length: 20 }, (_, n) => n));
    assert.equal((await queue.getJobCounts()).completed, 22);
    await queue.close();
  });
});

describe("Bee-Queue", () => {
  test("does jobs once, late ones later, failing ones again", async () => {
    const Queue = require("bee-queue");
    const queue = new Queue("bees", { redis: { host, port, db }, activateDelayedJobs: true });
    let failures = 0;
    queue.process(async (job) => {
      if (job.data.fails && failures++ < 2) throw new Error("not yet");
      return job.data.n * 2;
    });
    const result = (job) => new Promise((resolve, reject) => {
      job.on("succeeded", resolve).on("failed", reject);
    });
    const late = queue.createJob({ n: 99 }).delayUntil(Date.now() + 300);
    const fails = queue.createJob({ n: 50, fails: true }).retries(2).backoff("fixed", 20);
    const jobs = [late, fails, ...Array.from({ length: 20 }, (_, n) => queue.createJob({ n }))];
    const results = Promise.all(jobs.map(result));
    assert.equal((await queue.saveAll(jobs)).size, 0);
    assert.deepEqual(await results, [198, 100, ...Array.from({ length: 20 }, (_, n) => n * 2)]);
    assert.equal((await queue.checkHealth()).succeeded, 22);
    await queue.close();
  });
});

describe("Redlock", () => {
  test("gives a lock to one holder", async () => {
    const Redlock = require("redlock");
    const client = connect();
    const locks = new Redlock([client], { retryCount: 0 });
    const lock = await locks.lock("lock:a", 5000);
    await assert.rejects(locks.lock("lock:a", 5000), { name: "LockError" });
    await lock.extend(5000);
    await lock.unlock();
    await (await locks.lock("lock:a", 5000)).unlock();
    client.disconnect();
  });
});

describe("rate-limiter-flexible", () => {
  test("counts what clients have used up", async () => {
    const { RateLimiterRedis } = require("rate-limiter-flexible");
    const client = connect({ enableOfflineQueue: true });
    const limiter = new RateLimiterRedis({ storeClient: client, points: 3, duration: 60 });
    for (const left of [2, 1, 0]) assert.equal((await limiter.consume("a")).remainingPoints, left);
    await assert.rejects(limiter.consume("a"), (refusal) => refusal.msBeforeNext > 0);
    assert.equal((await limiter.consume("b")).remainingPoints, 2);
    client.disconnect();
  });
});

describe("rate-limit-redis", () => {
  test("lets express refuse who asks too often", async () => {
    const { rateLimit } = require("express-rate-limit");
    const { RedisStore } = require("rate-limit-redis");
    const client = connect();
    const store = new RedisStore({ sendCommand: (...words) => client.call(...words) });
    const app = require("express")();
    app.use(rateLimit({ windowMs: 60000, limit: 2, store }));
    app.get("/", (_, response) => response.send("served"));
    const http = await new Promise((resolve) => {
      const listening = app.listen(0, "127.0.0.1", () => resolve(listening));
    });
    const ask = async () => (await fetch(`http://127.0.0.1:${http.address().port}/`)).status;
    assert.deepEqual([await ask(), await ask(), await ask()], [200, 200, 429]);
    await store.resetKey("127.0.0.1");
    assert.equal(await ask(), 200);
    http.closeAllConnections();
    http.close();
    client.disconnect();
  });
});

describe("connect-redis", () => {
  test("keeps sessions of express", async () => {
    // The package exports nothing to require().
    const { RedisStore } = require("./node_modules/connect-redis/dist/connect-redis.js");
    const client = await require("redis").createClient({ url: `redis://${host}:${port}/${db}` }).connect();
    const store = new RedisStore({ client, prefix: "session:", ttl: 60 });
    const session = { cookie: {}, user: "ann" };
    await store.set("a", session);
    assert.deepEqual(await store.get("a"), session);
    assert.deepEqual(await store.ids(), ["a"]);
    await store.destroy("a");
    assert.equal(await store.length(), 0);
    await client.close();
  });
});

describe("Socket.IO", () => {
  test("reaches the clients of other servers", async () => {
    const { Server } = require("socket.io");
    const { createAdapter } = require("@socket.io/redis-adapter");
    const { io: connectTo } = require("socket.io-client");
    const redis = Array.from({ length: 4 }, () => connect());
    const servers = await Promise.all([0, 1].map(async (i) => {
      const http = createServer();
      const io = new Server(http, { adapter: createAdapter(redis[2 * i], redis[2 * i + 1]) });
      await new Promise((resolve) => http.listen(0, "127.0.0.1", resolve));
      return { io, address: `http://127.0.0.1:${http.address().port}` };
    }));
    const client = connectTo(servers[1].address, { transports: ["websocket"] });
    await new Promise((resolve) => client.on("connect", resolve));
    const heard = new Promise((resolve) => client.on("news", resolve));
    while ((await servers[0].io.fetchSockets()).length === 0) await later(20);
    servers[0].io.emit("news", "for all");
    assert.equal(await heard, "for all");
    client.close();
    for (const { io } of servers) await io.close();
    redis.forEach((each) => each.disconnect());
  });
});
