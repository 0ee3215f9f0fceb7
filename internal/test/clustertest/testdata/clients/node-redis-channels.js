// node-redis subscribes through one node and publishes through another: node-redis-channels.js cluster|plain NAME HOST PORT PORT; see TestLibrariesSubscribe.
const { createClient, createCluster } = require("redis");

const complain = (err) => console.error(String(err));

async function main([mode, name, host, ...ports]) {
  const [subscriber, publisher] = ports
    .map((port) => `redis://${host}:${port}`)
    .map((url) => (mode === "cluster" ? createCluster({ rootNodes: [{ url }] }) : createClient({ url })).on("error", complain));
  await Promise.all([subscriber.connect(), publisher.connect()]);
  await subscriber.subscribe(name, (text) => console.log("channel", text));
  await subscriber.pSubscribe(name + "*", (text) => console.log("pattern", text));
  await subscriber.sSubscribe(name, (text) => console.log("shard", text));
  setInterval(() => {
    publisher.publish(name, String(Date.now())).catch(complain);
    publisher.sPublish(name, String(Date.now())).catch(complain);
  }, 100);
}

main(process.argv.slice(2)).catch((err) => {
  console.error(err);
  process.exit(1);
});
