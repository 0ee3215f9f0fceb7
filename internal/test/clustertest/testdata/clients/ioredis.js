// What ioredis finds in a cache: ioredis.js cluster|plain HOST PORT [CA CERT KEY] prints {"size", "lists", "read"}; see TestClientLibraries.
const Redis = require("ioredis");

async function scan(node) {
  const found = [];
  let cursor = "0";
  do {
    const [next, keys] = await node.scan(cursor, "COUNT", 50);
    found.push(...keys);
    cursor = next;
  } while (cursor !== "0");
  return found;
}

async function main([mode, host, port, ...files]) {
  const [ca, cert, key] = files.map((file) => require("fs").readFileSync(file));
  const tls = ca && { ca, cert, key };
  // By default, ioredis resolves the seed first, and then verifies its address instead of its name.
  const options = tls && { redisOptions: { tls }, dnsLookup: (name, done) => done(null, name) };
  const client = mode === "cluster" ? new Redis.Cluster([{ host, port: Number(port) }], options) : new Redis(Number(port), host, { tls });
  await new Promise((resolve, reject) => client.once("ready", resolve).once("error", reject));
  const nodes = mode === "cluster" ? client.nodes("master") : [client];
  const found = { size: 0, lists: [[], []], read: 0 };
  for (const node of nodes) {
    found.size += await node.dbsize();
    found.lists[0].push(...(await node.keys("*")));
    found.lists[1].push(...(await scan(node)));
  }
  for (const key of found.lists[0]) found.read += (await client.get(key)) === key;
  console.log(JSON.stringify(found));
  client.disconnect();
}

main(process.argv.slice(2)).catch((err) => {
  console.error(err);
  process.exit(1);
});
