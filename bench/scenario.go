package main

import (
	"context"
	"fmt"
	"strconv"

	"github.com/ringcache/ringcache/client"
)

// redisDefault is redis-benchmark's default test list, without PING.
var redisDefault = []string{
	"set", "get", "incr", "lpush", "rpush", "lpop", "rpop", "sadd", "hset", "spop", "zadd", "zpopmin", "lrange_100", "lrange_300",
	"lrange_500", "lrange_600", "mset",
}

// scenario is the setup that lets a test measure only its own command, on existing data. Misses and empty pops would be
// meaningless, and redis-benchmark's LRANGE tests include pushes.
type scenario struct {
	fill    string // the test that fills the keyspace beforehand; "" = none
	kind    fillKind
	command []string // if set, redis-benchmark runs this instead of its built-in test
}

type fillKind int

const (
	fillPerRequest fillKind = iota // add one element for each request to pop; refilled for every run
	fillKeys                       // set every key; later runs reuse the data
	fillFew                        // push fewElements onto one list; later runs reuse the data
)

// fewElements is the list length for LRANGE tests.
const fewElements = 1000

// manyMembers is a range large enough that random members rarely repeat.
const manyMembers = 1_000_000_000

var scenarios = map[string]scenario{
	"set": {fill: "set", kind: fillKeys}, "get": {fill: "set", kind: fillKeys},
	testMulti: {fill: "set", kind: fillKeys}, testCrossSlot: {fill: "set", kind: fillKeys}, testScript: {fill: "set", kind: fillKeys},
	"lpop": {fill: "lpush"}, "rpop": {fill: "lpush"}, "spop": {fill: "sadd"}, "zpopmin": {fill: "zadd"},
	"lrange_100": {fill: "lpush", kind: fillFew, command: []string{"LRANGE", "mylist", "0", "99"}},
	"lrange_300": {fill: "lpush", kind: fillFew, command: []string{"LRANGE", "mylist", "0", "299"}},
	"lrange_500": {fill: "lpush", kind: fillFew, command: []string{"LRANGE", "mylist", "0", "499"}},
	"lrange_600": {fill: "lpush", kind: fillFew, command: []string{"LRANGE", "mylist", "0", "599"}},
}

// arguments returns the command line for redis-benchmark.
func (p *point) arguments(s *subject, requests, keys int, command []string) []string {
	if s.clusterAware {
		// --cluster adds a per-slot hash tag, which multiplies the number of keys.
		keys = max(keys/client.TotalSlots, 1)
	}
	args := []string{
		"-p", strconv.Itoa(s.loadPort(s.port)), "-n", strconv.Itoa(requests), "-c", strconv.Itoa(p.clients), "-P", strconv.Itoa(p.depth),
		"-d", strconv.Itoa(p.size), "-r", strconv.Itoa(keys),
	}
	if s.clusterAware {
		args = append(args, "--cluster")
	}
	args = append(args, s.clientTLSFlags()...)
	if s.secure.logsIn() {
		args = append(args, "--user", benchUser, "-a", benchPassword)
	}
	if command == nil {
		return append(args, "-t", p.test)
	}
	return append(args, command...)
}

const (
	// fillTimes is the number of random SETs per key during a fill. About one key in 150 stays unset.
	fillTimes   = 5
	fillClients = 50
	fillDepth   = 16
	// fillAwareDepth replaces fillDepth with --cluster, where a pipeline targets one slot, which has few keys.
	fillAwareDepth = 4
)

// prepare brings a subject's keyspace into the state that a test starts from.
func (o *options) prepare(ctx context.Context, s *subject, p *point) error {
	sc := scenarios[p.test]
	if sc.fill == "" {
		return nil
	}
	fill := point{driverRedis, sc.fill, fillDepth, p.size, fillClients}
	if s.clusterAware {
		fill.depth = fillAwareDepth
	}
	requests, keys := o.requestsAt(p), manyMembers
	switch sc.kind {
	case fillKeys:
		keys = o.keysAt(p.size)
		requests = fillTimes * keys
		if s.clusterAware && keys < o.keys && p.size <= largeValue {
			// With so few keys per slot, a pipelined fill would leave many slots empty, and GET would measure misses.
			fill.depth, requests = 1, fillTimes*max(keys, client.TotalSlots)
		}
	case fillFew:
		requests = fewElements
	case fillPerRequest:
	}
	// With --cluster, redis-benchmark uses different keys from bench/load.
	ownKeys := sc.kind == fillKeys && (!s.clusterAware || p.driver == driverOwn)
	state := fmt.Sprint(fill.test, fill.size, requests, ownKeys)
	if s.filledWith == state && sc.kind != fillPerRequest {
		return nil
	}
	s.filledWith = ""
	if err := s.flush(ctx); err != nil {
		return err
	}
	if ownKeys {
		if err := s.fillAll(ctx, o.dataset(p.size)); err != nil {
			return err
		}
	} else if _, err := s.redisBenchmark(ctx, benchmarkTimeout(requests), fill.arguments(s, requests, keys, nil)); err != nil {
		return err
	}
	s.filledWith = state
	return nil
}
