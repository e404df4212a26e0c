// A writer whose transactions must all abort: see server/tests/server/failover.rs.
// Each loop watches its key, has another client add one to it, and then tries to set it to 0.
const { setTimeout: sleep } = require("node:timers/promises");

const { LIBRARY: library, PASSWORD: password, SENTINELS: addresses } = process.env;
const sentinels = addresses.split(" ").map((it) => ({ host: it.split(":")[0], port: Number(it.split(":")[1]) }));

// The libraries report each broken connection, and connect again.
function ignore() {}

// Each library returns one connection to the master.
const libraries = {
  async ioredis() {
    const Redis = require("ioredis");
    return new Redis({ sentinels, name: "shop", password, sentinelPassword: password }).on("error", ignore);
  },
  async "node-redis"() {
    const options = { nodeClientOptions: { password }, sentinelClientOptions: { password } };
    const client = require("redis").createSentinel({ name: "shop", sentinelRootNodes: sentinels, ...options });
    await client.on("error", ignore).connect();
    return client.acquire();
  },
};

async function attempt(watcher, rival, key) {
  await watcher.watch(key);
  // A stopping node leaves the rival unanswered, so the watcher must not wait for it.
  const added = rival.incr(key).catch(() => "error");
  const isChanged = await Promise.race([added.then((value) => value !== "error"), sleep(200, false)]);
  await sleep(20);

  const transaction = isChanged ? watcher.multi().set(key, "0") : watcher.multi().get(key);
  await transaction.exec().catch(ignore);
  return added;
}

async function repeat(loop) {
  const watcher = await libraries[library]();
  const rival = await libraries[library]();
  for (;;) {
    console.log(`${loop} ${await attempt(watcher, rival, `${library}:${loop}`).catch(() => "error")}`);
  }
}

Promise.all([0, 1, 2, 3].map(repeat));
