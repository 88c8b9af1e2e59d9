// LangGraph, LangChain and Redis OM, unmodified. node_frameworks_test.py runs this file with vitest.
// QUORATE_TEST_URLS has the nodes, and QUORATE_TEST_VICTIM the process id of one that may be killed.

import { SyntheticEmbeddings } from "@langchain/core/utils/testing";
import { emptyCheckpoint } from "@langchain/langgraph-checkpoint";
import { RedisSaver } from "@langchain/langgraph-checkpoint-redis";
import { RedisStore } from "@langchain/langgraph-checkpoint-redis/store";
import { validate } from "@langchain/langgraph-checkpoint-validation";
import { RedisVectorStore } from "@langchain/redis";
import { SchemaFieldTypes, createClient } from "redis";
import { Repository, Schema } from "redis-om";
import { afterAll, beforeEach, describe, expect, test } from "vitest";

const urls = process.env.QUORATE_TEST_URLS.split(" ");
const client = await createClient({ url: urls[0] }).connect();
afterAll(() => client.quit());

let savers = 0;
validate({
  checkpointerName: "@langchain/langgraph-checkpoint-redis",
  async createCheckpointer() {
    await client.flushAll();
    return RedisSaver.fromUrl(urls[savers++ % urls.length]);
  },
  destroyCheckpointer: (saver) => saver.end(),
});

describe("frameworks", () => {
  beforeEach(() => client.flushAll());

  test("LangChain's vector store", async () => {
    const store = new RedisVectorStore(new SyntheticEmbeddings({ vectorSize: 64 }), {
      redisClient: client,
      indexName: "documents",
      customSchema: { kind: { type: SchemaFieldTypes.TAG }, year: { type: SchemaFieldTypes.NUMERIC } },
    });
    const texts = ["quorum reads", "hinted handoff", "anti-entropy"];
    await store.addDocuments(texts.map((pageContent, i) => ({ pageContent, metadata: { kind: `k${i % 2}`, year: i } })));
    await store.addDocuments([{ pageContent: "gossip", metadata: { kind: "k1", year: 9 } }]);
    const [[nearest, distance]] = await store.similaritySearchWithScore("hinted handoff", 2);
    expect([nearest.pageContent, distance]).toEqual(["hinted handoff", 0]);
    const vector = await store.embeddings.embedQuery("hinted handoff");
    const found = await store.similaritySearchVectorWithScoreAndMetadata(vector, 9, { kind: "k1", year: { min: 2 } });
    expect(found.map(([document]) => document.pageContent)).toEqual(["gossip"]);
    await store.delete({ deleteAll: true });
    expect(await client.dbSize()).toBe(0);
  });

  test("LangGraph's store", async () => {
    const store = await RedisStore.fromConnString(urls.at(-1), {
      index: { dims: 64, embed: new SyntheticEmbeddings({ vectorSize: 64 }), fields: ["text"] },
    });
    await store.put(["users", "ada"], "first", { text: "likes tea" });
    await store.put(["users", "bob"], "first", { text: "prefers coffee" });
    expect((await store.get(["users", "ada"], "first")).value).toEqual({ text: "likes tea" });
    const [nearest] = await store.search(["users"], { query: "prefers coffee", limit: 1 });
    expect(nearest.namespace).toEqual(["users", "bob"]);
    await store.close();
  });

  test.each(["HASH", "JSON"])("Redis OM on %s", async (dataStructure) => {
    const albums = new Repository(new Schema("album", {
      artist: { type: "string" }, title: { type: "text" }, year: { type: "number", sortable: true },
      genres: { type: "string[]" }, live: { type: "boolean" }, released: { type: "date" }, place: { type: "point" },
    }, { dataStructure }), client);
    await albums.createIndex();
    for (const year of [1990, 2000, 2010]) {
      await albums.save({
        artist: `The Band, no. ${year}`, title: year > 1990 ? "Running butterflies" : "Silence", year,
        genres: ["rock", `g-${year}`], live: year === 2000, released: new Date(Date.UTC(year, 0)),
        place: { longitude: year / 100, latitude: 50 },
      });
    }
    const years = async (search) => (await search.sortDescending("year").return.all()).map((album) => album.year);
    expect(await years(albums.search().where("artist").eq("The Band, no. 2000"))).toEqual([2000]);
    expect(await years(albums.search().where("title").match("butterfly").and("live").false())).toEqual([2010]);
    expect(await years(albums.search().where("genres").contain("g-1990").or("year").gt(2005))).toEqual([2010, 1990]);
    expect(await years(albums.search().where("released").not.before("1995-01-01"))).toEqual([2010, 2000]);
    expect(await years(albums.search().where("place").inRadius((at) => at.origin(20, 50).radius(1).km))).toEqual([2000]);
    expect(await albums.search().return.count()).toBe(3);
    await albums.dropIndex();
    await albums.dropIndex();
  });

  test.runIf(process.env.QUORATE_TEST_VICTIM)("a killed node loses no checkpoint", async () => {
    const saver = await RedisSaver.fromUrl(urls[0]);
    const config = { configurable: { thread_id: "thread", checkpoint_ns: "" } };
    const saved = [];
    for (let step = 0; saved.length < 300; ++step) {
      const checkpoint = emptyCheckpoint();
      const saving = saver.put(config, checkpoint, { source: "loop", step, parents: {} }, {});
      if (step === 150) process.kill(Number(process.env.QUORATE_TEST_VICTIM), "SIGKILL");
      await saving.then(() => saved.push(checkpoint.id), (error) => expect(error.message).toMatch(/^UNCERTAIN/));
    }
    const listed = [];
    for await (const tuple of saver.list(config, { filter: { source: "loop" }, limit: 999 })) {
      listed.push(tuple.checkpoint.id);
    }
    expect(listed).toEqual(expect.arrayContaining(saved));
    await saver.end();
  }, 60_000);
});
