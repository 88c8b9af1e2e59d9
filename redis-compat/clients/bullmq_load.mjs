// Runs jobs through unmodified BullMQ, and prints one line of JSON with the result.
//
//   bullmq_load.mjs rate JOBS PORT       adds the jobs, then processes them, and prints both rates
//   bullmq_load.mjs steady HOST:PORT…    adds and processes jobs through each node until shortly after
//                                        its input ends, and prints how many were added, lost or repeated
//
// It finds BullMQ in node_modules under QUORATE_TEST_MODULES.

import { once } from "node:events";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

const { Queue, Worker } = createRequire(process.env.QUORATE_TEST_MODULES + "/")("bullmq");
const NAME = `load-${process.pid}`;
const PRODUCERS = 20;
const CONCURRENCY = 50;
const FIRST_JOBS = 100, LAST_JOBS = 300;
const DRAIN_MS = 60000;

const at = (port, host = "127.0.0.1") => ({ connection: { host, port: Number(port) } });
const add = (queue, data = { text: "x".repeat(100) }) => queue.add("job", data, { removeOnComplete: true });

async function rate(jobs, port) {
  const perSecond = async (work) => {
    const start = performance.now();
    await work();
    return (jobs / (performance.now() - start)) * 1000;
  };
  const queue = new Queue(NAME, at(port));
  await queue.waitUntilReady();
  let begun = 0, completed = 0;
  const produce = async () => {
    while (begun++ < jobs) await add(queue);
  };
  const added = await perSecond(() => Promise.all(Array.from({ length: PRODUCERS }, produce)));
  const processed = await perSecond(() => new Promise((resolve) => {
    const worker = new Worker(NAME, async () => 1, { ...at(port), concurrency: CONCURRENCY });
    worker.on("completed", () => ++completed === jobs && resolve());
  }));
  return { added, processed };
}

async function steady(addresses) {
  const added = new Set(), completed = new Set(), started = new Set(), errors = [];
  const note = (error) => errors.push(error.message);
  let running = true, repeated = 0, longestMs = 0;
  const work = async ({ data }) => {
    if (started.has(data.number)) ++repeated;
    started.add(data.number);
  };
  let jobs = 0;
  const producers = addresses.map(async (address) => {
    const node = at(...address.split(":").reverse());
    const queue = new Queue(NAME, node).on("error", note);
    new Worker(NAME, work, { ...node, concurrency: CONCURRENCY })
      .on("completed", (job) => completed.add(job.id))
      .on("error", note);
    await queue.waitUntilReady();
    while (running) {
      const start = performance.now();
      await add(queue, { number: ++jobs }).then((job) => added.add(job.id), note);
      longestMs = Math.max(longestMs, performance.now() - start);
    }
  });
  while (completed.size < FIRST_JOBS) await sleep(10);
  console.log("running");
  await once(process.stdin.resume(), "end");
  for (const enough = added.size + LAST_JOBS; added.size < enough && errors.length === 0;) await sleep(10);
  running = false;
  await Promise.all(producers);
  const lost = () => [...added].filter((id) => !completed.has(id)).length;
  for (let waited = 0; lost() > 0 && waited < DRAIN_MS; waited += 50) await sleep(50);
  return { added: added.size, lost: lost(), repeated, errors, longest_wait_s: longestMs / 1000 };
}

const [mode, ...rest] = process.argv.slice(2);
const result = mode === "rate" ? await rate(Number(rest[0]), rest[1]) : await steady(rest);
process.stdout.write(JSON.stringify(result) + "\n", () => process.exit(0));
