// A writer with the Sentinel client of ioredis or node-redis: see server/tests/server/failover.rs.
const { setTimeout: sleep } = require("node:timers/promises");

const { LIBRARY: library, PASSWORD: password, SENTINELS: addresses } = process.env;
const sentinels = addresses.split(" ").map((it) => ({ host: it.split(":")[0], port: Number(it.split(":")[1]) }));

// The libraries report each broken connection, and connect again.
function ignore() {}

const libraries = {
  async ioredis() {
    const Redis = require("ioredis");
    return new Redis({ sentinels, name: "shop", password, sentinelPassword: password }).on("error", ignore);
  },
  async "node-redis"() {
    const options = { nodeClientOptions: { password }, sentinelClientOptions: { password } };
    const client = require("redis").createSentinel({ name: "shop", sentinelRootNodes: sentinels, ...options });
    await client.on("error", ignore).connect();
    return client;
  },
};

async function write(client, loop) {
  for (;;) {
    console.log(`${loop} ${await client.incr(`${library}:${loop}`).catch(() => "error")}`);
    await sleep(20);
  }
}

libraries[library]().then((client) => Promise.all([0, 1, 2, 3].map((loop) => write(client, loop))));
