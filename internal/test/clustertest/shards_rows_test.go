package clustertest

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/ring"
)

// fanOut is a scenario for commands that cluster clients send to several nodes: those with a request_policy tip, and
// those that ioredis, node-redis, redis-py, go-redis, Jedis, Lettuce, Redisson or their users send to every primary.
// A scenario begins without keys, and undoes its other changes.
type fanOut struct {
	commands   string // as COMMAND names them
	notInRedis string // why the scenario does not run on Redis
	run        func(p *primaries) []any
	want       string
}

const (
	allOK      = "[OK OK OK]"
	allRefused = "[-ERR -ERR -ERR]"

	fanOutLibrary = `#!lua name=lib
redis.register_function('one', function() return 1 end)
redis.register_function('spin', function() while true do end end)`
	shaOfReturn1 = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"
)

var fanOuts = slices.Concat(keyFanOuts, scriptFanOuts, eventFanOuts, adminFanOuts)

var keyFanOuts = []fanOut{
	{
		commands: "dbsize keys scan info memory|stats",
		run: func(p *primaries) []any {
			p.each("MSET {KEY}a 1 {KEY}b 2")
			return []any{
				p.each("DBSIZE"), p.each("KEYS *").count("{"), p.each("SCAN 0 COUNT 100000").count("{"),
				p.each("INFO keyspace").count("db0:keys=2,"), p.each("MEMORY STATS").count("keys.count 2 "),
			}
		},
		want: "[[2 2 2] [2 2 2] [2 2 2] [1 1 1] [1 1 1]]",
	},
	{
		commands: "randomkey", // clients return any reply that is not null
		run: func(p *primaries) []any {
			empty := p.each("RANDOMKEY").count("nil")
			p.at(1, "SET KEY v")
			return []any{empty, slices.Contains(p.each("RANDOMKEY"), any(p.keys[1]))}
		},
		want: "[[1 1 1] true]",
	},
	{
		commands: "flushall flushdb",
		run: func(p *primaries) (all []any) {
			for _, flush := range []string{"FLUSHALL", "FLUSHDB ASYNC"} {
				p.each("SET KEY v")
				all = append(all, p.each(flush), p.each("DBSIZE"))
			}
			return all
		},
		want: "[" + allOK + " [0 0 0] " + allOK + " [0 0 0]]",
	},
	{
		commands: "mset msetnx mget exists touch del unlink", // clients split them by slot
		run: func(p *primaries) []any {
			return []any{
				p.each("MSET {KEY}a 1 {KEY}b 2"), p.each("MGET {KEY}a {KEY}b"), p.each("EXISTS {KEY}a {KEY}c"),
				p.each("TOUCH {KEY}a {KEY}b"), p.each("DEL {KEY}a {KEY}c"), p.each("UNLINK {KEY}a {KEY}b"),
				p.each("MSETNX {KEY}a 1 {KEY}b 2"),
			}
		},
		want: "[" + allOK + " [[1 2] [1 2] [1 2]] [1 1 1] [2 2 2] [1 1 1] [1 1 1] [1 1 1]]",
	},
	{
		commands: "msetex", notInRedis: "Redis 7 lacks the command",
		run: func(p *primaries) []any {
			return []any{p.each("MSETEX 2 {KEY}a 1 {KEY}b 2 NX EX 1000"), p.each("PERSIST {KEY}b")}
		},
		want: "[[1 1 1] [1 1 1]]",
	},
	{
		commands: "wait", // Redisson waits for as many replicas as INFO reports
		run: func(p *primaries) (all []any) {
			connected := regexp.MustCompile(`connected_slaves:(\d+)`)
			p.each("SET KEY v")
			for i, info := range p.each("INFO replication") {
				n, _ := strconv.ParseInt(connected.FindStringSubmatch(info.(string))[1], 10, 64)
				all = append(all, p.at(i, "WAIT", n, 10_000) == any(n))
			}
			return all
		},
		want: "[true true true]",
	},
	{
		commands: "waitaof client|setinfo cluster|slot-stats", notInRedis: "later than 7.0",
		run: func(p *primaries) []any {
			p.each("SET KEY v")
			slot := ring.SlotOf([]byte(p.keys[1]))
			return []any{
				p.each("WAITAOF 0 0 0"), p.each("CLIENT SETINFO LIB-NAME x"),
				p.each("CLUSTER SLOT-STATS SLOTSRANGE", slot, slot).count("key-count"),
			}
		},
		want: "[[[0 0] [0 0] [0 0]] " + allOK + " [0 1 0]]",
	},
}

var scriptFanOuts = []fanOut{
	{
		commands: "script|load script|exists script|flush",
		run: func(p *primaries) []any {
			return []any{
				p.each("SCRIPT LOAD", "return 1").count(shaOfReturn1), p.each("SCRIPT EXISTS", shaOfReturn1),
				p.each("EVALSHA " + shaOfReturn1 + " 1 KEY"), p.each("SCRIPT FLUSH"), p.each("SCRIPT EXISTS", shaOfReturn1),
			}
		},
		want: "[[1 1 1] [[1] [1] [1]] [1 1 1] " + allOK + " [[0] [0] [0]]]",
	},
	{
		commands: "function|load function|list function|delete",
		run: func(p *primaries) []any {
			return []any{
				p.each("FUNCTION LOAD", fanOutLibrary), p.each("FUNCTION LOAD", fanOutLibrary).codes(),
				p.each("FUNCTION LOAD REPLACE", fanOutLibrary), p.each("FCALL one 1 KEY"),
				p.each("FUNCTION LIST").count("library_name"),
				p.each("FUNCTION DELETE lib"), p.each("FUNCTION DELETE lib").codes(), p.each("FUNCTION LIST"),
			}
		},
		want: "[[lib lib lib] " + allRefused + " [lib lib lib] [1 1 1] [1 1 1] " + allOK + " " + allRefused + " [[] [] []]]",
	},
	{
		commands: "function|dump function|restore function|flush",
		run: func(p *primaries) []any {
			p.each("FUNCTION LOAD", fanOutLibrary)
			dump := p.at(1, "FUNCTION DUMP")
			return []any{
				p.each("FUNCTION FLUSH"), p.each("FUNCTION RESTORE", dump), p.each("FUNCTION RESTORE", dump).codes(),
				p.each("FUNCTION RESTORE", dump, "REPLACE"), p.each("FUNCTION RESTORE", dump, "FLUSH"),
				p.each("FCALL one 1 KEY"), p.each("FUNCTION FLUSH"),
			}
		},
		want: fmt.Sprint([]string{allOK, allOK, allRefused, allOK, allOK, "[1 1 1]", allOK}),
	},
	{
		commands: "script|kill", // Redisson needs OK from every primary
		run: func(p *primaries) []any {
			awaitEnd := p.spin("EVAL", "while true do end", 0, 1, 2)
			killed := p.each("SCRIPT KILL")
			awaitEnd()
			return []any{killed, p.each("SCRIPT KILL").codes()}
		},
		want: "[" + allOK + " [-NOTBUSY -NOTBUSY -NOTBUSY]]",
	},
	{
		commands: "function|stats function|kill",
		run: func(p *primaries) []any {
			p.each("FUNCTION LOAD", fanOutLibrary)
			awaitEnd := p.spin("FCALL", "spin", 1)
			all := []any{p.each("FUNCTION STATS").count("duration_ms"), p.each("FUNCTION KILL").codes()}
			awaitEnd()
			p.each("FUNCTION FLUSH")
			return all
		},
		want: "[[0 1 0] [-NOTBUSY OK -NOTBUSY]]",
	},
}

var eventFanOuts = []fanOut{
	{
		commands: "pubsub|numsub pubsub|numpat pubsub|channels pubsub|shardnumsub pubsub|shardchannels",
		run: func(p *primaries) []any {
			defer p.open(1, "SUBSCRIBE radio", "PSUBSCRIBE r*", "SSUBSCRIBE KEY").reset()
			return []any{
				p.each("PUBSUB NUMSUB radio"), p.each("PUBSUB NUMPAT"), p.each("PUBSUB CHANNELS"),
				p.each("PUBSUB SHARDNUMSUB", p.keys[1]).count(" 1]"), p.each("PUBSUB SHARDCHANNELS").count(p.keys[1]),
				p.each("INFO stats").count("pubsub_channels:1"),
			}
		},
		want: "[[[radio 0] [radio 1] [radio 0]] [0 1 0] [[] [radio] []] [0 1 0] [0 1 0] [0 1 0]]",
	},
	{
		commands: "subscribe psubscribe", // to keyspace events
		run: func(p *primaries) []any {
			all := []any{p.each("CONFIG SET notify-keyspace-events KE$")}
			var subscribers []sideConn
			for i := range p.conns {
				c := p.open(i, "SUBSCRIBE __keyevent@0__:set", "PSUBSCRIBE __keyspace@0__:*", "PSUBSCRIBE end*")
				defer c.reset()
				subscribers = append(subscribers, c)
			}
			p.each("SET KEY v")
			p.at(1, "EVAL", "redis.call('set', KEYS[1], 'v')", 1, p.keys[1])
			p.each("PUBLISH end{KEY} last") // follows the events of that primary
			var got replies
			for _, c := range subscribers {
				got = append(got, c.readUntil("last", len(p.conns)))
			}
			return append(all, got.count("__keyevent@"), got.count("__keyspace@0__:key"), p.each("CONFIG SET notify-keyspace-events", ""))
		},
		want: "[" + allOK + " [1 2 1] [1 2 1] " + allOK + "]",
	},
	{
		commands: "monitor",
		run: func(p *primaries) []any {
			var monitors []sideConn
			for i := range p.conns {
				c := p.open(i, "MONITOR")
				defer c.reset()
				monitors = append(monitors, c)
			}
			p.each("SET KEY seen")
			p.each("ECHO last")
			var got replies
			for _, c := range monitors {
				got = append(got, c.readUntil("last", 1))
			}
			return []any{got.count("seen")}
		},
		want: "[[1 1 1]]",
	},
}

var adminFanOuts = []fanOut{
	{
		commands: "acl|setuser acl|deluser acl|save", notInRedis: "each node has its own users, so each DELUSER counts one",
		run: func(p *primaries) []any {
			return []any{
				p.each("ACL SETUSER fan on +get"), p.each("ACL USERS").count("fan"), p.each("ACL SAVE").codes(),
				slices.Contains(p.each("ACL DELUSER fan"), any(int64(1))), p.each("ACL USERS").count("fan"),
			}
		},
		want: "[" + allOK + " [1 1 1] " + allRefused + " true [0 0 0]]",
	},
	{
		commands: "ping client|setname client|getname time lastsave memory|doctor",
		run: func(p *primaries) []any {
			return []any{
				p.each("PING"), p.each("CLIENT SETNAME app"), p.each("CLIENT GETNAME"), p.each("TIME").count("["),
				p.each("LASTSAVE").positive(), p.each("MEMORY DOCTOR").count("-ERR"),
			}
		},
		want: "[[PONG PONG PONG] " + allOK + " [app app app] [1 1 1] [true true true] [0 0 0]]",
	},
	{
		commands: "memory|purge memory|malloc-stats",
		run: func(p *primaries) []any {
			return []any{p.each("MEMORY PURGE"), p.each("MEMORY MALLOC-STATS").count("-ERR")}
		},
		want: "[" + allOK + " [0 0 0]]",
	},
	{
		commands: "client|list client|kill",
		run: func(p *primaries) []any {
			p.open(1, "CLIENT SETNAME victim", "SUBSCRIBE radio")
			return []any{p.each("CLIENT LIST TYPE pubsub").count("name=victim"), p.each("CLIENT KILL TYPE pubsub")}
		},
		want: "[[0 1 0] [0 1 0]]",
	},
	{
		commands: "client|pause client|unpause",
		run: func(p *primaries) []any {
			return []any{p.each("CLIENT PAUSE 600000 WRITE"), p.each("CLIENT UNPAUSE"), p.each("SET KEY v")}
		},
		want: fmt.Sprint([]string{allOK, allOK, allOK}),
	},
	{
		commands: "config|set config|get config|rewrite", // no node has a config file
		run: func(p *primaries) []any {
			return []any{
				p.each("CONFIG SET maxmemory-policy volatile-ttl"), p.each("CONFIG GET maxmemory-policy").count("volatile-ttl"),
				p.each("CONFIG SET maxmemory-policy noeviction"), p.each("CONFIG REWRITE").codes(),
			}
		},
		want: fmt.Sprint([]string{allOK, "[1 1 1]", allOK, allRefused}),
	},
	{
		commands: "config|set", notInRedis: "a setting of ringcache, which the cluster agrees on",
		run:  func(p *primaries) []any { return []any{p.each("CONFIG SET replicas 1")} },
		want: "[" + allOK + "]",
	},
	{
		commands: "config|resetstat info latency|histogram",
		run: func(p *primaries) []any {
			reset := p.each("CONFIG RESETSTAT")
			p.at(1, "SET KEY v")
			return []any{
				reset, p.each("INFO commandstats").count("cmdstat_set:calls=1,"),
				p.each("LATENCY HISTOGRAM set").count("calls 1 "),
			}
		},
		want: "[" + allOK + " [0 1 0] [0 1 0]]",
	},
	{
		commands: "commandlog|get commandlog|len commandlog|reset", notInRedis: "only Valkey has it",
		run: func(p *primaries) []any {
			p.at(1, "CONFIG SET commandlog-request-larger-than 0")
			p.each("SET KEY logged")
			p.at(1, "CONFIG SET commandlog-request-larger-than -1")
			return []any{
				p.each("COMMANDLOG GET -1 large-request").count("logged"), p.each("COMMANDLOG LEN large-request").positive(),
				p.each("COMMANDLOG RESET large-request"), p.each("COMMANDLOG LEN large-request"),
			}
		},
		want: "[[0 1 0] [false true false] " + allOK + " [0 0 0]]",
	},
	{
		commands: "hotkeys|start hotkeys|stop hotkeys|get hotkeys|reset", notInRedis: "it needs Redis 8.6",
		run: func(p *primaries) []any {
			started := p.each("HOTKEYS START METRICS 1 NET")
			p.at(1, "EXISTS {KEY}profiled")
			return []any{started, p.each("HOTKEYS STOP"), p.each("HOTKEYS GET").count("profiled"), p.each("HOTKEYS RESET")}
		},
		want: "[" + allOK + " " + allOK + " [0 1 0] " + allOK + "]",
	},
	{
		commands: "slowlog|get slowlog|len slowlog|reset",
		run: func(p *primaries) []any {
			p.each("CONFIG SET slowlog-log-slower-than -1")
			p.each("SLOWLOG RESET")
			p.at(1, "CONFIG SET slowlog-log-slower-than 0")
			p.each("SET KEY logged")
			p.at(1, "CONFIG SET slowlog-log-slower-than -1")
			return []any{
				p.each("SLOWLOG GET").count("logged"), p.each("SLOWLOG LEN").positive(),
				p.each("SLOWLOG RESET"), p.each("SLOWLOG LEN"),
			}
		},
		want: "[[0 1 0] [false true false] " + allOK + " [0 0 0]]",
	},
	{
		commands: "latency|latest latency|history latency|graph latency|doctor latency|reset",
		run: func(p *primaries) []any {
			p.at(1, "CONFIG SET latency-monitor-threshold 1")
			Eventually(p.t, readyTimeout, "a command to take a millisecond", func() bool {
				p.at(1, "EVAL", "for i = 1, 1e6 do end", 1, p.keys[1])
				return fmt.Sprint(p.at(1, "LATENCY HISTORY command")) != "[]"
			})
			p.at(1, "CONFIG SET latency-monitor-threshold 0")
			return []any{
				p.each("LATENCY LATEST").count("[command "), p.each("LATENCY HISTORY command").count("[["),
				p.each("LATENCY GRAPH command").count("-ERR"), p.each("LATENCY DOCTOR").count("-ERR"),
				p.each("LATENCY RESET command"),
			}
		},
		want: "[[0 1 0] [0 1 0] [1 0 1] [0 0 0] [0 1 0]]",
	},
}
