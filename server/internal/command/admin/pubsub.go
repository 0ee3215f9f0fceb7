package admin

import (
	"github.com/ringcache/ringcache/internal/glob"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/push/broker"
)

// Every node knows all subscriptions, so PUBSUB never queries other nodes.

// maxCountedOnLoop is the number of arguments above which PUBSUB NUMSUB is offloaded.
const maxCountedOnLoop = 1024

// pubsubRow is the container PUBSUB: https://redis.io/docs/latest/commands/pubsub/
func pubsubRow() *command.Row {
	const flags = command.PubSub | command.Loading | command.Stale | command.AllNodes
	list := func(name, since, what string, kind broker.Kind) *command.Row {
		return &command.Row{
			Name: name, Arity: -2, Flags: flags | command.Slow, Since: since, Complexity: "O(N) for N " + what + " with subscribers",
			Summary: "Lists the " + what + " that have subscribers.", Params: []command.Param{command.TypedParam("pattern", command.TypePattern).Opt()},
			Fn: func(c *command.Ctx) { listChannels(c, kind) },
		}
	}
	count := func(name, since, what, param string, kind broker.Kind) *command.Row {
		return &command.Row{
			Name: name, Arity: -2, Flags: flags, Since: since, Complexity: "O(N) for N channels or patterns given",
			Summary: "Counts the subscribers of " + what + ".", Params: []command.Param{command.StrParam(param).Opt().Repeated()},
			Fn: func(c *command.Ctx) { countSubscribers(c, kind) }, SlowIf: func(args [][]byte) bool { return len(args) > maxCountedOnLoop },
		}
	}
	return command.HelpSince(command.Container(&command.Row{
		Name: "pubsub", Arity: -2, Group: "pubsub", Since: "2.8.0", Complexity: "Depends on the subcommand",
		Summary: "Inspects subscriptions.", Note: "See [messaging](../develop/messaging.md).",
	}, nil, nil, []*command.Row{
		list("channels", "2.8.0", "channels", broker.Channel),
		list("shardchannels", "7.0.0", "sharded channels", broker.Shard),
		count("numsub", "2.8.0", "channels", "channel", broker.Channel),
		count("shardnumsub", "7.0.0", "sharded channels", "shardchannel", broker.Shard),
		{
			Name: "numpat", Arity: 2, Flags: flags, Since: "2.8.0", Complexity: "O(1)", Summary: "Counts the patterns that have subscribers.",
			Fn: func(c *command.Ctx) { c.Out.Int(int64(subscriptions(c).Names(broker.Pattern))) },
		},
	}), "6.2.0")
}

// subscriptions returns the cluster's subscriptions, or on the shard port only this node's.
func subscriptions(c *command.Ctx) broker.Subscriptions {
	if command.AtShardPort(c) {
		return c.Node.Broker().Local()
	}
	return c.Node.Broker()
}

func listChannels(c *command.Ctx, kind broker.Kind) {
	all := len(c.Args) == 2
	switch {
	case len(c.Args) > 3:
		wrongSubcommand(c, "PUBSUB")
		return
	case !all && len(c.Args[2]) > broker.MaxPattern: // too slow to match against millions of channels
		c.Out.Error(broker.ErrLongPattern.Error())
		return
	}
	var raw []byte
	start, count := len(c.Out.B), 0
	subscriptions(c).EachName(kind, func(name string) {
		if raw = append(raw[:0], name...); all || glob.Match(c.Args[2], raw) {
			c.Out.BulkString(name)
			count++
		}
	})
	c.Out.InsertArray(start, count)
}

func countSubscribers(c *command.Ctx, kind broker.Kind) {
	subs := subscriptions(c)
	c.Out.Array(2 * len(c.Args[2:]))
	for _, name := range c.Args[2:] {
		c.Out.Bulk(name)
		c.Out.Int(int64(subs.Clients(kind, name)))
	}
}

// infoSubscriptions writes the lines of INFO stats that count what PUBSUB lists.
func infoSubscriptions(w *infoWriter, subs broker.Subscriptions) {
	w.int("pubsub_channels", int64(subs.Names(broker.Channel)))
	w.int("pubsub_patterns", int64(subs.Names(broker.Pattern)))
	w.int("pubsubshard_channels", int64(subs.Names(broker.Shard)))
}
