package main

import (
	"context"
	"crypto/sha1"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/client"
)

// networkWorkload is a row of `bench network`.
type networkWorkload struct {
	name        string
	callers     int  // 0 means 1
	multiplexed bool // the callers share one client
	crossSlot   bool // Redis Cluster rejects it
	prepare     prepareCaller
}

// prepareCaller returns the function whose latency is measured.
type prepareCaller func(ctx context.Context, c *networkClient, caller int) (func() error, error)

const (
	limiterSource = `
redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', 40)
redis.call('ZADD', KEYS[1], 100, 'request')
return redis.call('ZCARD', KEYS[1])`
	// addJobSource builds the job's key from a counter, as BullMQ does.
	addJobSource = `
local id = redis.call('INCR', KEYS[1])
redis.call('HSET', KEYS[1] .. id, 'payload', 'x')
redis.call('LPUSH', KEYS[2], id)
return redis.call('XADD', KEYS[3], '*', 'added', id)`
	librarySource = "#!lua name=bench\nredis.register_function('limit', function(KEYS) " + limiterSource + " end)"
)

func (r *routes) loadScripts(ctx context.Context) error {
	c, err := r.connect(ctx, 0)
	if err != nil {
		return err
	}
	var p pipelinePart
	p.add("SCRIPT", "LOAD", limiterSource)
	p.add("SCRIPT", "LOAD", addJobSource)
	p.add("FUNCTION", "LOAD", "REPLACE", librarySource)
	return c.do(slices.Repeat([]pipelinePart{p}, len(c.conns)))
}

func networkWorkloads(scanKeys int) []networkWorkload {
	evalsha := func(source, args string) string { return fmt.Sprintf("EVALSHA %x %s", sha1.Sum([]byte(source)), args) }
	times := func(n int, commands ...string) []string { return slices.Repeat(commands, n) }
	multi := func(commands []string) []string { return slices.Concat([]string{"MULTI"}, commands, []string{"EXEC"}) }
	const set = "SET $key v"
	return []networkWorkload{
		{name: "`PING`", prepare: pipelines(times(1, "PING"))},
		{name: "`GET`", prepare: pipelines(times(1, "GET $tag"))},
		{name: "`SET`", prepare: pipelines(times(1, "SET $tag v"))},
		{name: "pipeline of 1,000 `SET`", prepare: pipelines(times(1000, set))},
		{name: "pipeline of 500 × `SET`, `LPUSH`", prepare: pipelines(times(500, set, "LPUSH $tag $key"))},
		{name: "pipeline of 500 × `HSET`, `ZADD`", prepare: pipelines(times(500, "HSET $key f v", "ZADD $tag 1 $key"))},
		{name: "pipeline of 500 × `SET`, `PUBLISH`", prepare: pipelines(times(500, set, "PUBLISH $tag $key"))},
		{name: "pipeline of `LPUSH` to 1,000 lists", prepare: pipelines(times(1000, "LPUSH $key v"))},
		{name: "pipeline of `PUBLISH` to 100 channels", prepare: pipelines(times(100, "PUBLISH $key v"))},
		{name: "pipeline of 100 scripts", prepare: pipelines(times(100, evalsha(limiterSource, "1 $key")))},
		{name: "pipeline of 100 functions", prepare: pipelines(times(100, "FCALL limit 1 $key"))},
		{
			name:    "pipeline of 100 scripts that add a job, with a hash tag",
			prepare: pipelines(times(100, evalsha(addJobSource, "3 $tag:job $tag:waiting $tag:events"))),
		},
		{
			name: "100 callers on one connection, each `SET` or `LPUSH`", callers: 100, multiplexed: true,
			prepare: pipelines(times(1, set), times(1, "LPUSH $key v")),
		},
		{name: "50 clients, each a `MULTI` of 100 `SET`", callers: 50, crossSlot: true, prepare: pipelines(multi(times(100, set)))},
		{
			name: "50 clients, each a `MULTI` that reads 10 of 100 keys", callers: 50, crossSlot: true,
			prepare: pipelines(multi(times(10, "GET $hot"))),
		},
		{name: fmt.Sprintf("`SCAN` of %d keys, with `COUNT 1000`", scanKeys), prepare: scanAll(scanKeys)},
	}
}

// primaryTags has a hash tag in each third of the slots, and so one on each primary of a new cluster.
var primaryTags = []string{"{b}", "{c}", "{a}"}

// pipelines has a caller send the pipelines in turn. In a command, $key stands for a key of its own, $hot for one of
// 100 keys, and $tag for the pipeline's hash tag. The variants are encoded beforehand, so that this is not measured.
func pipelines(templates ...[]string) prepareCaller {
	const variants = 12
	return func(_ context.Context, c *networkClient, caller int) (func() error, error) {
		var encoded [variants][]pipelinePart
		serial := uint64(caller) << 32
		for v := range encoded {
			commands := slices.Clone(templates[v%len(templates)])
			for i, line := range commands {
				serial++
				line = strings.ReplaceAll(line, "$key", strconv.FormatUint(mix(serial), 36))
				line = strings.ReplaceAll(line, "$hot", strconv.FormatUint(mix(serial)%100, 10))
				commands[i] = strings.ReplaceAll(line, "$tag", primaryTags[v%len(primaryTags)])
			}
			encoded[v] = c.encode(commands)
		}
		turn := caller
		return func() error {
			turn++
			return c.do(encoded[turn%variants])
		}, nil
	}
}

// scanAll creates the keys, and has a caller iterate over them. A cluster-aware client scans one primary after another.
func scanAll(keys int) prepareCaller {
	return func(ctx context.Context, c *networkClient, _ int) (func() error, error) {
		commands := make([]string, keys)
		for i := range commands {
			commands[i] = fmt.Sprintf("SET key:%d v", i)
		}
		for chunk := range slices.Chunk(commands, 2000) {
			if err := c.do(c.encode(chunk)); err != nil {
				return nil, err
			}
		}
		return func() error {
			found := 0
			for _, address := range c.addrs {
				n, err := scanServer(ctx, address)
				if err != nil {
					return err
				}
				found += n
			}
			if found < keys {
				return fmt.Errorf("SCAN returned %d of %d keys", found, keys)
			}
			return nil
		}, nil
	}
}

func scanServer(ctx context.Context, address string) (found int, err error) {
	c, err := client.Dial(ctx, address, client.Options{})
	if err != nil {
		return 0, err
	}
	defer c.Close()
	for cursor := "0"; ; {
		page, err := c.Do(ctx, "SCAN", cursor, "COUNT", "1000")
		if err != nil {
			return 0, err
		}
		if len(page.Elems) != 2 {
			return 0, fmt.Errorf("SCAN returned %v", page)
		}
		if cursor, found = page.Elems[0].Str, found+len(page.Elems[1].Elems); cursor == "0" {
			return found, nil
		}
	}
}
