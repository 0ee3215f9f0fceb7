// Writes through Sentinel: node-redis-sentinel.js default|tuned KEY SENTINEL...; see sentinelWriter.
const { createSentinel } = require("redis");

async function main([options, key, ...addresses]) {
  const sentinelRootNodes = addresses.map((address) => address.split(":")).map(([host, port]) => ({ host, port: Number(port) }));
  const tuned = options === "tuned" && {
    nodeClientOptions: { pingInterval: 1000, socket: { socketTimeout: 6000 } },
    sentinelClientOptions: { pingInterval: 1000, socket: { socketTimeout: 2000 } },
  };
  const client = createSentinel({ name: "mymaster", sentinelRootNodes, ...tuned });
  client.on("error", (err) => console.error(String(err)));
  await client.connect();
  for await (const id of require("readline").createInterface({ input: process.stdin })) {
    console.log(await client.rPush(key, id).then(() => "ok", (err) => `error ${JSON.stringify(String(err))}`));
  }
  process.exit(0);
}

main(process.argv.slice(2));
