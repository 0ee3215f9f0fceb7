package main

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
)

// ratioWorkload is a kind of request that `bench ratios` measures.
type ratioWorkload struct {
	brief   bool // measured as a row of the sweep
	name    string
	script  string
	replies int    // for each request; 0 means 1
	policy  string // if set, the workload has servers of its own, with this policy and ratioMaxMemory
	prepare func(ctx context.Context, s *ratioServer, requests int) error
	// request appends a request whose keys follow from the random number r. It is nil for a bulk script, which runs
	// once, gets the number of keys as its argument, and returns how many it has found.
	request func(s *ratioServer, b []byte, r uint64) []byte
}

var getWork = ratioWorkload{name: "GET", request: func(s *ratioServer, b []byte, r uint64) []byte {
	return s.values.appendGet(b, r%s.values.keys)
}}

var setWork = ratioWorkload{name: "SET", request: func(s *ratioServer, b []byte, r uint64) []byte {
	return s.values.appendSet(b, r%s.values.keys)
}}

const ratioMaxMemory = 128 << 20 // bytes

// limited returns w on servers that have a maxmemory, and so track accesses, but need not evict.
func limited(w ratioWorkload) *ratioWorkload {
	w.policy = policyLRU
	return &w
}

// evictingSet writes new keys with values of size bytes to a full cache.
func evictingSet(size int, policy string) *ratioWorkload {
	keys := dataset{keyLen: minKeyLen(math.MaxUint64)}
	value := append(appendBulkHead(nil, size), strings.Repeat("v", size)+"\r\n"...)
	request := func(b []byte, r uint64) []byte {
		b = keys.appendKey(appendBulkHead(append(b, "*3\r\n$3\r\nSET\r\n"...), keys.keyLen), r)
		return append(append(b, '\r', '\n'), value...)
	}
	return &ratioWorkload{
		name: fmt.Sprintf("%d B, %s", size, policy), policy: policy,
		request: func(_ *ratioServer, b []byte, r uint64) []byte { return request(b, r) },
		prepare: func(ctx context.Context, s *ratioServer, _ int) (err error) {
			if s.sent == 0 {
				_, err = send(ctx, addr(s.port), uint64(2*ratioMaxMemory/(keys.keyLen+size)), "+OK\r\n", request)
			}
			return err
		},
	}
}

var msetWork = ratioWorkload{name: "MSET", request: func(s *ratioServer, b []byte, r uint64) []byte {
	b = append(b, "*21\r\n$4\r\nMSET\r\n"...)
	for i := range uint64(10) {
		b = appendBulkHead(s.values.appendArg(b, mix(r+i)), s.values.valueLen)
		b = append(s.values.appendValue(b, r), '\r', '\n')
	}
	return b
}}

var oneKeyScript = ratioWorkload{
	name: "one-key script", script: "return redis.call('INCR', KEYS[1])",
	request: func(s *ratioServer, b []byte, r uint64) []byte {
		b = append(append(b, "*4\r\n$7\r\nEVALSHA\r\n$40\r\n"...), s.sha...)
		return s.counters.appendArg(append(b, "\r\n$1\r\n1\r\n"...), r)
	},
}

var twoKeyScript = ratioWorkload{
	name: "two-key script", script: "redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])",
	request: func(s *ratioServer, b []byte, r uint64) []byte {
		b = append(append(b, "*5\r\n$7\r\nEVALSHA\r\n$40\r\n"...), s.sha...)
		return s.counters.appendArg(s.counters.appendArg(append(b, "\r\n$1\r\n2\r\n"...), r), mix(r))
	},
}

// pushWork pushes to many lists. In a pipeline, each push depends on the previous one.
var pushWork = ratioWorkload{name: "LPUSH", request: func(s *ratioServer, b []byte, r uint64) []byte {
	return append(s.lists.appendArg(append(b, "*3\r\n$5\r\nLPUSH\r\n"...), r), "$3\r\njob\r\n"...)
}}

// enqueueWork stores a job, and pushes to the queue that all clients share. Its primary rotates with each round.
var enqueueWork = ratioWorkload{name: "SET+LPUSH", replies: 2, request: func(s *ratioServer, b []byte, r uint64) []byte {
	return pushWork.request(s, setWork.request(s, b, r), s.lists.on(s.round, 1))
}}

// moveWork has all clients move elements between the same two lists, on different primaries. The pair rotates with each
// round, so that the clients' node has the source, the destination, and neither.
var moveWork = ratioWorkload{
	name: "LMOVE",
	prepare: func(ctx context.Context, s *ratioServer, requests int) error {
		source := string(s.lists.appendKey(nil, s.lists.on(s.round, 0)))
		_, err := query(ctx, s.port, append([]string{"RPUSH", source}, slices.Repeat([]string{"job"}, requests)...)...)
		return err
	},
	request: func(s *ratioServer, b []byte, _ uint64) []byte {
		b = s.lists.appendArg(append(b, "*5\r\n$5\r\nLMOVE\r\n"...), s.lists.on(s.round, 0))
		return append(s.lists.appendArg(b, s.lists.on(s.round+1, 0)), "$4\r\nLEFT\r\n$5\r\nRIGHT\r\n"...)
	},
}

// multiWork is a transaction with SET and GET on one primary, and INCR on another.
var multiWork = ratioWorkload{name: "MULTI", replies: transactionReplies, request: func(s *ratioServer, b []byte, r uint64) []byte {
	first, second := r%3, r%3+1+r%2
	key := s.values.on(first, r/6)
	b = s.values.appendGet(s.values.appendSet(append(b, "*1\r\n$5\r\nMULTI\r\n"...), key), key)
	b = s.counters.appendArg(append(b, "*2\r\n$4\r\nINCR\r\n"...), s.counters.on(second, mix(r)))
	return append(b, "*1\r\n$4\r\nEXEC\r\n"...)
}}

var scanScript = ratioWorkload{name: "scan", script: `
local cursor, n = '0', 0
repeat
	local page = redis.call('SCAN', cursor, 'MATCH', 'key:*', 'COUNT', 1000)
	cursor, n = page[1], n + #page[2]
until cursor == '0'
return n`}

var readScript = ratioWorkload{name: "read", script: `
local n = 0
for _, key in ipairs(redis.call('KEYS', 'key:*')) do if redis.call('GET', key) then n = n + 1 end end
return n`}

// readBuiltScript is the hard case for a cluster, because no earlier reply names the keys.
var readBuiltScript = ratioWorkload{name: "built", script: `
local n = 0
for i = 0, ARGV[1] - 1 do if redis.call('GET', string.format('key:%012d', i)) then n = n + 1 end end
return n`}

var deleteScript = ratioWorkload{name: "delete", script: `
local n = 0
for _, key in ipairs(redis.call('KEYS', 'key:*')) do n = n + redis.call('DEL', key) end
return n`}
