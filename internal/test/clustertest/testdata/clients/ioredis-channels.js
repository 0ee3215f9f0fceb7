// ioredis subscribes through one node and publishes through another: ioredis-channels.js cluster|plain NAME HOST PORT PORT; see TestLibrariesSubscribe.
const Redis = require("ioredis");

const [mode, name, host, ...ports] = process.argv.slice(2);
const [subscriber, publisher] = ports.map((port) =>
  mode === "cluster" ? new Redis.Cluster([{ host, port: Number(port) }], { shardedSubscribers: true }) : new Redis(Number(port), host),
);
const complain = (err) => console.error(String(err));
subscriber.on("error", complain);
publisher.on("error", complain);
subscriber.on("message", (_, text) => console.log("channel", text));
subscriber.on("pmessage", (_, __, text) => console.log("pattern", text));
subscriber.on("smessage", (_, text) => console.log("shard", text));

subscriber.once("ready", async () => {
  await subscriber.subscribe(name);
  await subscriber.psubscribe(name + "*");
  await subscriber.ssubscribe(name);
  setInterval(() => {
    publisher.publish(name, Date.now()).catch(complain);
    publisher.spublish(name, Date.now()).catch(complain);
  }, 100);
});
