// What node-redis finds in a cache: node-redis.js cluster|plain HOST PORT prints {"size", "lists", "read"}; see TestClientLibraries.
const { createClient, createCluster } = require("redis");

async function main([mode, host, port]) {
  const url = `redis://${host}:${port}`;
  const client = mode === "cluster" ? createCluster({ rootNodes: [{ url }] }) : createClient({ url });
  await client.connect();
  const nodes = mode === "cluster" ? await Promise.all(client.masters.map((master) => client.nodeClient(master))) : [client];
  const found = { size: 0, lists: [[], []], read: 0 };
  for (const node of nodes) {
    found.size += await node.dbSize();
    found.lists[0].push(...(await node.keys("*")));
    for await (const keys of node.scanIterator({ COUNT: 50 })) found.lists[1].push(...keys);
  }
  for (const key of found.lists[0]) found.read += (await client.get(key)) === key;
  console.log(JSON.stringify(found));
  client.destroy();
}

main(process.argv.slice(2)).catch((err) => {
  console.error(err);
  process.exit(1);
});
