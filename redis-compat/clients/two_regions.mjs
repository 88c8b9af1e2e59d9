// An Express application with connect-redis and rate-limiter-flexible runs in two regions, whose ports are the
// arguments. It prints "cut" or "heal", and regions_test.py responds with a line once that has happened.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createRequire } from "node:module";

const require = createRequire(process.env.QUORATE_TEST_MODULES + "/");
const { RedisStore } = require("./node_modules/connect-redis/dist/connect-redis.js"); // It exports nothing to require().
const { RateLimiterRedis } = require("rate-limiter-flexible");

async function startSite(port) {
  const client = await require("redis").createClient({ url: `redis://127.0.0.1:${port}` }).connect();
  const app = require("express")();
  app.use(require("express-session")({ store: new RedisStore({ client }), secret: "shared", resave: false, saveUninitialized: false }));
  app.get("/login/:user", (request, response) => response.send(request.session.user = request.params.user));
  app.get("/logout", (request, response) => request.session.destroy(() => response.send("")));
  app.get("/me", (request, response) => response.send(request.session.user ?? "nobody"));
  const http = app.listen(0, "127.0.0.1");
  await once(http, "listening");
  const visit = async (path, cookie = "") => {
    const response = await fetch(`http://127.0.0.1:${http.address().port}${path}`, { headers: { cookie } });
    return { cookie: response.headers.get("set-cookie")?.split(";")[0], user: await response.text() };
  };
  return { visit, limiter: new RateLimiterRedis({ storeClient: client, useRedisPackage: true, points: 10, duration: 600 }) };
}

async function links(action) {
  console.log(action);
  await once(process.stdin, "data");
}

const [eu, us] = await Promise.all(process.argv.slice(2).map(startSite));
const ann = await eu.visit("/login/ann"), gone = await us.visit("/login/gone");
await eu.limiter.consume("old", 2);
await links("heal");

await links("cut");
assert.equal((await us.visit("/me", ann.cookie)).user, "ann");
const bob = await us.visit("/login/bob");
await eu.visit("/logout", gone.cookie);
for (const client of ["old", "new"]) {
  await eu.limiter.consume(client, 3);
  for (let i = 0; i < 5; ++i) await us.limiter.consume(client);
}
await links("heal");

for (const site of [eu, us]) {
  for (const login of [ann, bob]) assert.equal((await site.visit("/me", login.cookie)).user, login.user);
  assert.equal((await site.visit("/me", gone.cookie)).user, "nobody");
  assert.equal((await site.limiter.get("old")).consumedPoints, 10);
  assert.equal((await site.limiter.get("new")).consumedPoints, 8);
}
await assert.rejects(eu.limiter.consume("old"), (refusal) => refusal.msBeforeNext > 0);
process.exit(0);
