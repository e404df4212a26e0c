// Uses libraries for Node.js as applications do. NODES has the URLs of three nodes.
const assert = require("node:assert/strict");
const { once } = require("node:events");
const { createServer } = require("node:http");
const { test } = require("node:test");

// This package exports itself only to `import`, which ignores NODE_PATH.
const { RedisStore } = require(`${process.env.NODE_PATH}/connect-redis/dist/connect-redis.js`);
const { createAdapter } = require("@socket.io/redis-adapter");
const Redis = require("ioredis");
const { RateLimiterRedis, RateLimiterRes } = require("rate-limiter-flexible");
const { createClient, WatchError } = require("redis");
const Redlock = require("redlock");
const { Server } = require("socket.io");
const { io } = require("socket.io-client");

const urls = process.env.NODES.split(" ");
// The libraries retry for ever if the server fails them.
setTimeout(() => process.exit(1), 300_000).unref();

function ioredis(context, database = 0) {
  const clients = urls.map((url) => new Redis(`${url}/${database}`));
  context.after(() => clients.forEach((client) => client.disconnect()));
  return clients;
}

async function nodeRedis(context) {
  const clients = await Promise.all(urls.map((url, at) => createClient({ url, RESP: 2 + (at % 2) }).connect()));
  context.after(() => clients.forEach((client) => client.destroy()));
  return clients;
}

/** Calls `work` so many times at once, with the position of a node. */
function together(count, work) {
  return Promise.all(Array.from({ length: count }, (_, turn) => work(turn % 3)));
}

test("node-redis: hashes, scripts, scans and WATCH", async (context) => {
  const [one, two, three] = await nodeRedis(context);
  await one.hSet("user:1", { name: "Ada", visits: 1 });
  assert.equal(await two.eval("return redis.call('hincrby', KEYS[1], 'visits', 1)", { keys: ["user:1"] }), 2);
  assert.deepEqual({ ...(await two.hGetAll("user:1")) }, { name: "Ada", visits: "2" });
  const found = [];
  for await (const keys of three.scanIterator({ MATCH: "user:*" })) found.push(...keys);
  assert.deepEqual(found, ["user:1"]);
  await one.watch("user:1");
  await three.del("user:1");
  await assert.rejects(one.multi().set("lost", "1").exec(), WatchError);
});

test("ioredis: defined commands, transactions and databases", async (context) => {
  const clients = ioredis(context, 3);
  const lua = "local n = (redis.call('get', KEYS[1]) or 0) + 1 redis.call('set', KEYS[1], n) return n";
  clients.forEach((client) => client.defineCommand("next", { numberOfKeys: 1, lua }));
  assert.equal(new Set(await together(300, (at) => clients[at].next("n"))).size, 300);
  assert.deepEqual(await clients[0].multi().next("n").get("n").exec(), [[null, 301], [null, "301"]]);
  assert.equal(await ioredis(context)[1].get("n"), null);
});

test("redlock: a lock has one holder", async (context) => {
  const clients = ioredis(context);
  const locks = clients.map((client) => new Redlock([client], { retryCount: -1, retryDelay: 10, retryJitter: 10 }));
  await together(15, async (at) => {
    const lock = await locks[at].lock("redlock", 100_000);
    const before = Number(await clients[at].get("guarded"));
    await lock.extend(100_000);
    await clients[at].set("guarded", before + 1);
    await lock.unlock();
  });
  assert.equal(await clients[0].get("guarded"), "15");
});

test("rate-limiter-flexible: it admits exactly its limit", async (context) => {
  for (const [clients, useRedisPackage] of [[ioredis(context), false], [await nodeRedis(context), true]]) {
    const options = { points: 50, duration: 1000, keyPrefix: `limit-${useRedisPackage}`, useRedisPackage };
    const limiters = clients.map((storeClient) => new RateLimiterRedis({ ...options, storeClient }));
    const refused = (reason) => assert.ok(reason instanceof RateLimiterRes, reason);
    const admitted = await together(150, (at) => limiters[at].consume("alice").catch(refused));
    assert.equal(admitted.filter(Boolean).length, 50);
    assert.equal((await limiters[0].get("alice")).consumedPoints, 150);
    await limiters[1].block("bob", 1000);
    await assert.rejects(limiters[2].consume("bob"), RateLimiterRes);
  }
});

test("connect-redis: every node has the sessions", async (context) => {
  const [one, two, three] = (await nodeRedis(context)).map((client) => new RedisStore({ client }));
  const session = { cookie: { expires: new Date(Date.now() + 1_000_000).toISOString() }, user: "Ada" };
  await together(30, (at) => one.set(`id-${at}`, session));
  await two.touch("id-0", session);
  assert.deepEqual(await two.get("id-0"), session);
  await three.destroy("id-1");
  assert.deepEqual((await one.ids()).sort(), ["id-0", "id-2"]);
  assert.equal((await two.all()).length, 2);
  await three.clear();
  assert.equal(await one.length(), 0);
});

test("Socket.IO: each server finds all users of a room, although each uses another node", async (context) => {
  const servers = [];
  for (const [at, url] of urls.entries()) {
    const [publisher, subscriber] = [new Redis(url), new Redis(url)];
    const http = createServer().listen(0, "127.0.0.1");
    await once(http, "listening");
    const server = new Server(http, { adapter: createAdapter(publisher, subscriber, { requestsTimeout: 120_000 }) });
    // The adapter's subscriptions are confirmed before this reply.
    await subscriber.ping();

    const user = io(`http://127.0.0.1:${http.address().port}`, { transports: ["websocket"] });
    const [socket] = await once(server, "connection");
    socket.data.name = `user-${at}`;
    socket.join("room");
    servers.push(server);
    context.after(async () => {
      user.close();
      await server.close();
      await Promise.all([publisher.quit(), subscriber.quit()]);
    });
  }

  for (const server of servers) {
    const users = await server.in("room").fetchSockets();
    assert.deepEqual(users.map((it) => it.data.name).sort(), ["user-0", "user-1", "user-2"]);
  }
});
