// Writes through ioredis's Sentinel client after each line of its input. NODES has the URLs of three nodes.
const readline = require("node:readline");

const Redis = require("ioredis");

const sentinels = process.env.NODES.split(" ").map((url) => ({ host: "127.0.0.1", port: Number(new URL(url).port) }));
const options = { name: "libraries", password: "word", sentinelPassword: "word", maxRetriesPerRequest: null };
const client = new Redis({ sentinels, ...options });
// The library reports each broken connection, and connects again.
client.on("error", () => {});
setTimeout(() => process.exit(1), 300_000).unref();

function write() {
  client.set("written", 1).then(() => console.log("written"), write);
}

readline.createInterface({ input: process.stdin }).on("line", write).on("close", () => process.exit(0));
