package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
)

// The sweep runs common commands on one node beside Valkey, each at a small and a large size.
const (
	sweepRounds, sweepClients, sweepDepth = 3, 4, 16
	sweepSmall, sweepLarge                = 20, 1000
)

// sweepGroup is a key and the calls on it. In them, A and B stand for two keys of one slot that create has filled, D
// for a third key, and # for a random number below the size. create repeats what follows its colon for each number.
type sweepGroup struct {
	create string
	scale  int // multiplies the large size
	calls  []string
}

var sweepGroups = []sweepGroup{
	{"HSET A : field# value#", 1, []string{
		"HGET A field#", "HSET A field# value#", "HMGET A field1 field# none", "HINCRBY A n 1", "HGETALL A", "HSCAN A 0 COUNT 100",
	}},
	{"RPUSH A : element#", 1, []string{"LRANGE A 0 99", "LINDEX A #", "LMOVE A A LEFT RIGHT", "LPOS A element#", "SORT A ALPHA LIMIT 0 10"}},
	{"SADD A : member#", 1, []string{
		"SISMEMBER A member#", "SADD A member#", "SMEMBERS A", "SRANDMEMBER A 10", "SINTER A B", "SUNIONSTORE D A B", "COPY A D REPLACE",
	}},
	{"ZADD A : # member#", 1, []string{
		"ZSCORE A member#", "ZRANK A member#", "ZRANGE A 0 99 WITHSCORES", "ZRANGEBYSCORE A # +inf LIMIT 0 10", "ZCOUNT A 1 #",
		"ZUNIONSTORE D 2 A B", "ZINCRBY A 1 member#", "DUMP A",
	}},
	{"PFADD A : A#", 20, []string{"PFADD A A#", "PFCOUNT A B", "PFMERGE D A B"}},
	{"BITFIELD A : SET i64 ## #", 16, []string{"GETBIT A #", "SETBIT A # 1", "BITCOUNT A", "BITOP AND D A B"}},
}

// sweepKeyspaceCalls run on the strings that every server has.
var sweepKeyspaceCalls = []string{"SCAN 0", "SCAN 0 COUNT 100", "SCAN 0 COUNT 1000", "SCAN 0 COUNT 1000 MATCH none*", "RANDOMKEY"}

var sweepScripts = [][2]string{
	{"Lua loop", "local n = 0 for i = 1, 2000 do n = n + i % 7 end return n"},
	{"Lua tables", "local t = {} for i = 1, 200 do t[i] = {id = i, n = 2 * i} end local n = 0 for _, e in ipairs(t) do n = n + e.n end return n"},
	{"Lua struct.pack", "local n = 0 for i = 1, 100 do n = n + #struct.pack('>I4d', i, i / 3) end return n"},
	{"Lua cjson", "local d = cjson.decode(ARGV[1]) d.n = 1 return #cjson.encode(d)"},
}

func sweepRatios() (list []*cpuRatio) {
	add := func(w *ratioWorkload) {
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
	for _, script := range sweepScripts {
		add(&ratioWorkload{name: script[0], script: script[1], request: func(s *ratioServer, b []byte, _ uint64) []byte {
			return appendRequest(b, "EVALSHA", s.sha, "0", document)
		}})
	}
	return list
}

func (g sweepGroup) work(call string, size int) *ratioWorkload {
	head, element, _ := strings.Cut(g.create, ":")
	tag := fmt.Sprintf("{%s:%d}", strings.Fields(head)[0], size)
	var requests [][]byte
	return &ratioWorkload{
		name: fmt.Sprintf("%s, %d", call, size),
		prepare: func(ctx context.Context, s *ratioServer, n int) error {
			var create [][]string
			for _, key := range []string{"A", "B"} {
				args := []string{strings.Fields(head)[0], tag + key}
				for i := range size {
					args = append(args, sweepArgs(strings.ReplaceAll(element, "A#", key+"#"), tag, i)...)
				}
				create = append(create, args)
			}
			for i := len(requests); i < min(size, sweepLarge); i++ {
				requests = append(requests, appendRequest(nil, sweepArgs(call, tag, i)...))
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
