package messaging

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// A dialog is a script for several clients. In the step "a COMMAND ...", client a sends a command and reads one reply;
// "a" only reads. "a+3" reads three replies, and "a+0" none. In a command, "~" is a space within an argument, and a
// lone "_" is an empty argument.
type dialog []string

// run plays the dialog with clients spread over addrs, and returns all that they read. Each ends with RESET.
func (steps dialog) run(t *testing.T, addrs ...string) (received []string) {
	t.Helper()
	clients := map[byte]*nodetest.Client{}
	for _, step := range steps {
		who, line, _ := strings.Cut(step, " ")
		c := clients[who[0]]
		if c == nil {
			c = nodetest.Dial(t, addrs[int(who[0]-'a')%len(addrs)])
			clients[who[0]] = c
		}
		if line != "" {
			c.Send(encodeStep(line))
		}
		replies := 1
		if len(who) > 1 {
			replies = int(who[2] - '0')
		}
		for range replies {
			received = append(received, step+": "+c.Reply())
		}
	}
	for _, c := range clients {
		c.Want("RESET", "+RESET|") // also proves that nothing was left unread
		c.Conn.Close()
	}
	return received
}

// encodeStep encodes a command in dialog notation as RESP.
func encodeStep(line string) string {
	args := strings.Fields(line)
	for i, arg := range args {
		if args[i] = strings.ReplaceAll(arg, "~", " "); arg == "_" {
			args[i] = ""
		}
	}
	return nodetest.Encode(args...)
}

// $a, $b and $c have three different primaries.
var dialogChannels = strings.NewReplacer("$a", nodetest.KeyOn(0, 3, "a"), "$b", nodetest.KeyOn(1, 3, "b"), "$c", nodetest.KeyOn(2, 3, "c"))

var channelDialogs = map[string]dialog{
	"channels": {
		"a+3 SUBSCRIBE $a $b $a", "b SUBSCRIBE $b", "c PUBLISH $a 1", "c PUBLISH $b _", "c PUBLISH $c 3", "a+2", "b",
		"a UNSUBSCRIBE $a", "c PUBLISH $a 4", "a UNSUBSCRIBE $c", "a UNSUBSCRIBE", "a UNSUBSCRIBE", "a PING", "c PUBLISH $b 5", "b",
		"a SUBSCRIBE _", "c PUBLISH _ 6", "a", "a UNSUBSCRIBE _",
	},
	"patterns": {
		"a PSUBSCRIBE [ab]:*", "a SUBSCRIBE $a", "b PSUBSCRIBE *", "c PUBLISH $a 1", "a+2", "b", "c PUBLISH $c 2", "b", "c SPUBLISH $a 3",
		"a PUNSUBSCRIBE nosuch", "a PUNSUBSCRIBE", "a PUNSUBSCRIBE", "c PUBLISH $b 4", "b",
	},
	"shards": {
		"a SUBSCRIBE $a", "a+2 SSUBSCRIBE $a $b", "b SPUBLISH $a 1", "a", "b PUBLISH $b 2", "b SPUBLISH $b 3", "a", "a SUNSUBSCRIBE $a", "a UNSUBSCRIBE", "a GET x",
		"a SUNSUBSCRIBE", "a SUNSUBSCRIBE", "a GET x",
	},
	"counts": {
		"c PUBSUB CHANNELS", "c PUBSUB NUMPAT", "a+2 SUBSCRIBE $a $b", "b SUBSCRIBE $a", "a PSUBSCRIBE x*", "b+2 PSUBSCRIBE x* y*", "b SSUBSCRIBE $c",
		"c PUBSUB NUMSUB", "c PUBSUB NUMSUB $a $b $c $a", "c PUBSUB NUMPAT", "c PUBSUB CHANNELS b*", "c PUBSUB CHANNELS _", "c PUBSUB SHARDCHANNELS", "c PUBSUB SHARDCHANNELS a*",
		"c PUBSUB SHARDNUMSUB $c $a", "c PUBSUB CHANNELS a b", "c PUBSUB NUMPAT 1", "c PUBSUB", "c PUBSUB NOSUCH",
		"c EVAL return~redis.call('pubsub','channels','a*') 0", "c MULTI", "c PUBSUB NUMSUB $a", "c PUBSUB CHANNELS a*", "c EXEC",
	},
	"restricted": {
		"a SUBSCRIBE $a", "a PING", "a PING x", "a PING x y", "a GET x", "a GET", "a NOSUCH", "a PUBLISH $a 1", "a PUBSUB NUMPAT", "a CLIENT ID", "a MULTI", "a EXEC", "a HELLO 3", "a MONITOR",
		"a SUBSCRIBE", "a RESET", "b PUBLISH $a 1", "a PING",
	},
	"transactions": {
		"a+3 SUBSCRIBE $a $b $c",
		"b MULTI", "b PUBLISH $a 1", "b PUBLISH $a 1", "b EXEC", "a+2",
		"b MULTI", "b GET $a", "b PUBLISH $b 2", "b EXEC", "a",
		"b MULTI", "b SET $a v", "b PUBLISH $c 3", "b PING", "b EXEC", "a",
		"b MULTI", "b PUBLISH $a lost", "b DISCARD", "b MULTI", "b PUBLISH $a lost", "b NOSUCH", "b EXEC",
		"b WATCH $a", "c DEL $a", "b MULTI", "b PUBLISH $b lost", "b PUBLISH $a lost", "b EXEC",
		"b MULTI", "b PUBLISH $b 4", "b DBSIZE", "b EXEC", "a",
	},
	"keys with the names of channels": {
		"a+2 SUBSCRIBE $a $b", "b RPUSH $a x", "b WATCH $a $b", "c PUBLISH $a 1", "a", "c MULTI", "c PUBLISH $a 2", "c EXEC", "a",
		"c MULTI", "c GET $c", "c PUBLISH $b 3", "c EXEC", "a", "c EVAL return~redis.call('publish',KEYS[1],4) 1 $a", "a", "b MULTI", "b LPOP $a", "b EXEC",
	},
	"scripts": {
		"a+3 SUBSCRIBE $a $b $c", "a SSUBSCRIBE $a",
		"b EVAL return~redis.call('publish',ARGV[1],1) 0 $a", "a", "b EVAL return~redis.call('publish',ARGV[1],2) 0 $b", "a", "b EVAL return~redis.call('spublish',ARGV[1],3) 0 $a", "a",
		"b EVAL redis.call('get',KEYS[1])~return~redis.call('publish',ARGV[1],4) 1 $a $c", "a",
		// restarts as a long-running script
		"b EVAL redis.call('publish',KEYS[1],5)~return~redis.call('get',ARGV[1]) 1 $a $b", "a",
		"b EVAL redis.call('publish',KEYS[1],6)~for~i=1,1e6~do~end 1 $b", "a", // so does this one
		"b EVAL redis.call('publish',KEYS[1],7)~return~{err='ERR~late'} 1 $c", "a",
		"b EVAL_RO return~redis.pcall('publish',ARGV[1],8) 0 $a", "b EVAL return~redis.pcall('subscribe','x') 0",
		"b MULTI", "b PUBLISH $a 9", "b EVAL redis.call('publish',KEYS[1],10)~for~i=1,1e6~do~end 1 $a", "b EXEC", "a+2",
	},
	"subscribing in transactions": {
		"a MULTI", "a SUBSCRIBE $a $b", "a PSUBSCRIBE x*", "a+2 EXEC", "b PUBLISH $a 1", "a", "a GET x", "a RESET",
		"a MULTI", "a GET $c", "a SUBSCRIBE $a", "a PUBLISH $b 2", "a EXEC", "b PUBLISH $a 3", "a", "a RESET",
		"a MULTI", "a SUBSCRIBE $a", "a UNSUBSCRIBE", "a GET $b", "a SUBSCRIBE $b", "a SUNSUBSCRIBE", "a SSUBSCRIBE $c", "a EXEC", "b PUBSUB NUMSUB $a $b", "a RESET",
		"a WATCH $c", "b SET $c 1", "b DEL $c", "a MULTI", "a SUBSCRIBE $a", "a EXEC", "a PING", "a MULTI", "a SUBSCRIBE $a", "a DISCARD", "a PING",
	},
}

// sameAsRedis compares a dialog on redis-server with the same dialog started on each of three nodes.
func sameAsRedis(t *testing.T, redis string, nodes []*nodetest.Node, steps dialog, same func(string) string) {
	t.Helper()
	steps = slices.Clone(steps)
	for i := range steps {
		steps[i] = dialogChannels.Replace(steps[i])
	}
	want := steps.run(t, redis)
	for i := range nodes {
		got := steps.run(t, nodes[i].Addr, nodes[(i+1)%3].Addr, nodes[(i+2)%3].Addr)
		for k := range want {
			if same(got[k]) != same(want[k]) {
				t.Fatalf("the first client at node %d:\n got %q\nwant %q", i, got[k], want[k])
			}
		}
	}
}

func TestChannelsAsRedis(t *testing.T) {
	nodetest.SkipHeavy(t)
	redis := oracle.StartRedis(t)
	for kind, nodes := range map[string][]*nodetest.Node{"without replicas": nodetest.Start(t, 3, 2), "with replicas": nodetest.StartReplicated(t)} {
		for name, steps := range channelDialogs {
			t.Run(kind+"/"+name, func(t *testing.T) { sameAsRedis(t, redis, nodes, steps, func(s string) string { return s }) })
		}
	}
}

var monitorDialogs = map[string]dialog{
	"commands": {
		"a MONITOR", "b SET $a a~\"\\\x00\x01\a\b\x1b\x7f\xff", "a", "c mget $a $b _", "a", "b SELECT 3", "a", "b GET $b", "a", "b DEL $a $b", "a", "c DEL $a", "a",
		"b NOSUCH", "b GET", "b SLOWLOG RESET", "b AUTH default secret", "a", "b HELLO 2 AUTH nobody secret", "a", "b BLPOP $c 0.01", "a", "b PUBLISH $a 1", "a",
		"c SUBSCRIBE $a", "a", "c GET x", "c PING", "a", "a PING", "a", "a GET x", "a SET x y", "a PUBLISH x y", "a RESET", "a GET x",
	},
	"transactions": {
		"a MONITOR", "b MULTI", "a", "b SET $a 1", "b PING", "b SELECT 1", "b GET $b", "b SELECT 0", "b DEL $a", "c ECHO between", "a", "b EXEC", "a+7",
		"b MULTI", "a", "b NOSUCH", "b exec", "a", "b MULTI", "b Exec", "a+2", "b MULTI", "b GET x", "b DISCARD", "a+2",
		"b WATCH $a", "a", "b MULTI", "b GET $b", "b EXEC", "a+3",
		"b WATCH $a", "a", "c SET $a 1", "a", "c DEL $a", "a", "b MULTI", "b GET $b", "b EXEC", "a+2", "b MULTI", "b MONITOR", "b EXEC", "a+2", "a RESET",
	},
}

func TestMonitorAsRedis(t *testing.T) {
	redis := oracle.StartRedis(t)
	nodes := nodetest.Start(t, 3, 2)
	for name, steps := range monitorDialogs {
		t.Run(name, func(t *testing.T) { sameAsRedis(t, redis, nodes, steps, nodetest.NormalizeMonitorLine) })
	}
}
