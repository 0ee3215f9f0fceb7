package main

import (
	"context"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
	"time"
)

// The sweep runs common commands on one node and on Valkey, each at a small and a large size.
const (
	sweepRounds, sweepClients, sweepDepth = 3, 2, 16
	sweepSmall, sweepLarge                = 20, 1000
	// The sweep has hundreds of rows, so each measurement takes a fraction of -span. One node has little trailing work.
	sweepSpanDivisor = 6
	sweepSettle      = time.Millisecond
)

// sweepGroup is a key and the calls on it. In them, A and B stand for two keys of one slot that create has filled, D
// for a third key, and # for a random number below the size. create repeats what follows its colon for each number,
// or without a colon the whole command. A semicolon separates commands that together leave the size as it was.
type sweepGroup struct {
	create string
	scale  int // multiplies the large size
	calls  []string
}

var sweepGroups = []sweepGroup{
	{"APPEND A 0123456789", 1, []string{
		"STRLEN A", "GETRANGE A 10 99", "SETRANGE A # text", "GETEX A EX 9999", "MGET A B", "EXPIRE A 9999; PERSIST A",
		"COPY A D; APPEND D text; DEL D", "RENAME A D; RENAMENX D A",
	}},
	{"HSET A : field# value#", 1, []string{
		"HGET A field#", "HSET A field# value#", "HMGET A field1 field# none", "HINCRBY A n 1", "HGETALL A", "HSCAN A 0 COUNT 100",
		"HKEYS A", "HRANDFIELD A 10", "HDEL A field#; HSETNX A field# value#", "HINCRBYFLOAT A f 0.1", "COPY A D REPLACE",
	}},
	{"RPUSH A : element#", 1, []string{
		"LRANGE A 0 99", "LINDEX A #", "LPOS A element#", "SORT A ALPHA LIMIT 0 10", "SORT A ALPHA", "LSET B # element#",
		"LMOVE A A LEFT RIGHT", "LINSERT A BEFORE element# new; LREM A 1 new", "LPUSH B element#; RPOP B",
		"RPUSH B element#; LTRIM B 1 -1",
	}},
	{"SADD A : member#", 1, []string{
		"SISMEMBER A member#", "SADD A member#", "SMEMBERS A", "SRANDMEMBER A 10", "SINTER A B", "SUNIONSTORE D A B", "COPY A D REPLACE",
		"SUNION A B", "SDIFF A B", "SINTERSTORE D A B", "SSCAN A 0 COUNT 100", "SMOVE A B member#; SADD A member#",
		"SADD D A#; SPOP D",
	}},
	{"SADD A : #", 1, []string{"SINTERCARD 2 A B", "SREM A #; SADD A #", "SORT A DESC"}},
	{"ZADD A : # member#", 1, []string{
		"ZSCORE A member#", "ZRANK A member#", "ZRANGE A 0 99 WITHSCORES", "ZRANGEBYSCORE A # +inf LIMIT 0 10", "ZCOUNT A 1 #",
		"ZUNIONSTORE D 2 A B", "ZINTERSTORE D 2 A B", "ZRANGESTORE D A 0 99", "ZREVRANGE A 0 9", "ZSCAN A 0 COUNT 100",
		"ZADD A -1 new; ZPOPMIN A", "ZREMRANGEBYSCORE A # #; ZADD A # member#", "ZINCRBY A 1 member#", "DUMP A", "COPY A D REPLACE",
	}},
	{"XADD A 1-* field value#", 1, []string{
		"XRANGE A - + COUNT 100", "XREVRANGE A + - COUNT 10", "XREAD COUNT 10 STREAMS A 1-#", "XADD B MAXLEN ~ 1000 * field value#",
		"XGROUP CREATE A g 0; XREADGROUP GROUP g c COUNT 10 STREAMS A >; XACK A g 1-1 1-2; XGROUP DESTROY A g",
	}},
	{"GEOADD A : 13.# 52.# place#", 1, []string{
		"GEOADD A 13.# 52.# place#", "GEOPOS A place#", "GEODIST A place1 place#",
		"GEOSEARCH A FROMMEMBER place# BYRADIUS 10 km ASC COUNT 10 WITHDIST",
	}},
	{"PFADD A : A#", 20, []string{"PFADD A A#", "PFCOUNT A", "PFCOUNT A B", "PFMERGE D A B"}},
	{"BITFIELD A : SET i64 ## #", 16, []string{
		"GETBIT A #", "SETBIT A # 1", "BITCOUNT A", "BITPOS A 1 #", "BITFIELD A INCRBY u8 ## 1", "BITOP AND D A B",
	}},
}

// sweepKeyspaceCalls run on the strings that every server has.
var sweepKeyspaceCalls = []string{
	"SCAN 0", "SCAN 0 COUNT 100", "SCAN 0 COUNT 1000", "SCAN 0 COUNT 1000 MATCH none*", "RANDOMKEY", "DBSIZE",
	"INCR n", "INCRBYFLOAT f 0.1", "EXISTS n", "TTL n", "TYPE n",
}

const sweepCJSON = "local d = cjson.decode(ARGV[1]) d.n = 1 return #cjson.encode(d)"

func sweepRatios() (list []*cpuRatio) {
	add := func(w *ratioWorkload) {
		w.brief = true
		list = append(list, &cpuRatio{
			name: "sweep/" + w.name, sides: [2]ratioSide{{subjectNode, w}, {subjectValkey, w}},
			depth: sweepDepth, clients: sweepClients, rounds: sweepRounds,
		})
	}
	for _, call := range sweepKeyspaceCalls {
		args := strings.Fields(call)
		add(&ratioWorkload{name: call, request: func(_ *ratioServer, b []byte, _ uint64) []byte { return appendRequest(b, args...) }})
	}
	for _, g := range sweepGroups {
		for _, call := range g.calls {
			add(g.work(call, sweepSmall))
			add(g.work(call, sweepLarge*g.scale))
		}
	}
	document, _ := sampleDocument(1000)
	add(&ratioWorkload{name: "Lua cjson", script: sweepCJSON, request: func(s *ratioServer, b []byte, _ uint64) []byte {
		return appendRequest(b, "EVALSHA", s.sha, "0", document)
	}})
	return list
}

// fill returns the commands that create one key of the group.
func (g sweepGroup) fill(tag, key string, size int) (commands [][]string) {
	head, element, variadic := strings.Cut(strings.ReplaceAll(g.create, " A", " "+key), ":")
	for i := range size {
		if i == 0 || !variadic {
			commands = append(commands, sweepArgs(head, tag, i))
		}
		commands[0] = append(commands[0], sweepArgs(element, tag, i)...)
	}
	return commands
}

func (g sweepGroup) work(call string, size int) *ratioWorkload {
	tag := fmt.Sprintf("{%08x:%d}", crc32.ChecksumIEEE([]byte(g.create)), size)
	commands := strings.Split(call, ";")
	var requests [][]byte
	var create [][]string
	return &ratioWorkload{
		name:    fmt.Sprintf("%s, %d by %s", call, size, strings.Fields(g.create)[0]),
		replies: len(commands),
		prepare: func(ctx context.Context, s *ratioServer, n int) error {
			if create == nil {
				create = append(g.fill(tag, "A", size), g.fill(tag, "B", size)...)
				requests = make([][]byte, min(size, sweepLarge))
				for i := range requests {
					for _, command := range commands {
						requests[i] = appendRequest(requests[i], sweepArgs(command, tag, i)...)
					}
				}
			}
			return unlessExists(create...)(ctx, s, n)
		},
		request: func(_ *ratioServer, b []byte, r uint64) []byte {
			return append(b, requests[r%uint64(len(requests))]...)
		},
	}
}

// sweepArgs expands a template of a sweepGroup. Only a # at the end of a word is a number.
func sweepArgs(template, tag string, number int) []string {
	args := strings.Fields(template)
	for i, word := range args {
		if word == "A" || word == "B" || word == "D" {
			args[i] = tag + word
		} else if prefix, ok := strings.CutSuffix(word, "#"); ok {
			args[i] = prefix + strconv.Itoa(number)
		}
	}
	return args
}
