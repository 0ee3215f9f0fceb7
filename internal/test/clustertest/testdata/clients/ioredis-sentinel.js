// Writes through Sentinel: ioredis-sentinel.js default|tuned KEY SENTINEL...; see sentinelWriter.
const Redis = require("ioredis");

async function main([options, key, ...addresses]) {
  const sentinels = addresses.map((address) => address.split(":")).map(([host, port]) => ({ host, port: Number(port) }));
  const tuned = options === "tuned" && { failoverDetector: true, sentinelCommandTimeout: 1000 };
  const client = new Redis({ name: "mymaster", sentinels, ...tuned });
  client.on("error", (err) => console.error(String(err)));
  for await (const id of require("readline").createInterface({ input: process.stdin })) {
    console.log(await client.rpush(key, id).then(() => "ok", (err) => `error ${JSON.stringify(String(err))}`));
  }
  process.exit(0);
}

main(process.argv.slice(2));
