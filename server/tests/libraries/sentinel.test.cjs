// Uses the Sentinel client of the library that LIBRARY names. NODES has the URLs of three nodes.
// After each line of its input, it writes, and then publishes until its subscriber hears that line.
const readline = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");

const Redis = require("ioredis");
const { createSentinel } = require("redis");

const sentinels = process.env.NODES.split(" ").map((url) => ({ host: "127.0.0.1", port: Number(new URL(url).port) }));
const channel = process.env.LIBRARY;
const heard = new Set();
setTimeout(() => process.exit(1), 120_000).unref();

// The libraries report each broken connection, and connect again.
function ignore() {}

const libraries = {
  async ioredis() {
    const options = { name: "libraries", password: "word", sentinelPassword: "word", maxRetriesPerRequest: null };
    const [client, subscriber] = [0, 1].map(() => new Redis({ sentinels, ...options }).on("error", ignore));
    await subscriber.on("message", (_, text) => heard.add(text)).subscribe(channel);
    return client;
  },
  async "node-redis"() {
    const options = { nodeClientOptions: { password: "word" }, sentinelClientOptions: { password: "word" } };
    const client = createSentinel({ name: "libraries", sentinelRootNodes: sentinels, ...options });
    await client.on("error", ignore).connect();
    await client.subscribe(channel, (text) => heard.add(text));
    return client;
  },
};

async function insist(attempt) {
  while (!(await attempt().catch(ignore))) {
    await sleep(50);
  }
}

async function main() {
  const client = await libraries[channel]();
  for await (const line of readline.createInterface({ input: process.stdin })) {
    await insist(() => client.set("written", "1"));
    console.log("written");
    await insist(() => client.publish(channel, line).then(() => heard.has(line)));
    console.log("heard");
  }
  process.exit(0);
}

main();
