package preflight

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
	"github.com/ringcache/ringcache/internal/transfer/follow"
	"github.com/ringcache/ringcache/internal/transfer/scan"
)

// A right is probed by sending its command, because a restricted user can rarely run ACL DRYRUN. A write gets the
// argument badSyntax, which the target rejects after it has checked the rights.
const badSyntax = "cachectl-checks-rights"

// Plan lists the phases of an import.
type Plan struct {
	Filter                         transfer.Filter
	Replace, Merge, Follow, Verify bool
}

// unusedKey returns a name that no key has, and that only a pattern for all keys matches.
func unusedKey() string { return rand.Text() }

func neededBy(phase string, err error) error {
	if errors.Is(err, scan.ErrCommandDenied) || errors.Is(err, scan.ErrKeyDenied) {
		return fmt.Errorf("%s needs more rights: %w", phase, err)
	}
	return err
}

// CheckTarget probes the commands of all phases. Unless the user may access all keys, CheckKeys must follow.
func (p Plan) CheckTarget(ctx context.Context, target *scan.Conn) (allKeys bool, err error) {
	if err := p.checkFlush(ctx, target); err != nil {
		return false, neededBy("--replace", err)
	}
	key, checkpoint := unusedKey(), follow.CheckpointPrefix+unusedKey()
	for _, phase := range []struct {
		name     string
		planned  bool
		requests [][]string
	}{
		{"--follow", p.Follow, [][]string{
			{"COMMAND"}, {"GET", checkpoint}, {"SET", checkpoint, "", badSyntax}, {"DEL", checkpoint}, {"WATCH", checkpoint}, {"MULTI"}, {"EXEC"},
		}},
		{"--verify", p.Verify, [][]string{{"FUNCTION", "LIST"}}},
		{"--verify", p.Verify && !p.Merge, [][]string{{"SCAN", "0"}}},
	} {
		if !phase.planned {
			continue
		}
		if err := target.Probe(ctx, 0, phase.requests...); err != nil {
			return false, neededBy(phase.name, err)
		}
	}
	if p.Verify {
		if err := target.Probe(ctx, 0, []string{"DUMP", key}); err != nil && !errors.Is(err, scan.ErrKeyDenied) {
			return false, neededBy("--verify", err)
		}
	}
	if err = p.CheckKeys(ctx, target, []string{key}); errors.Is(err, scan.ErrKeyDenied) {
		return false, nil
	}
	return err == nil, err
}

func (p Plan) checkFlush(ctx context.Context, target *scan.Conn) error {
	switch {
	case !p.Replace:
		return nil
	case len(p.Filter.Databases) > 0:
		return target.ProbeQueued(ctx, 0, []string{"FLUSHDB", badSyntax})
	}
	return target.ProbeQueued(ctx, 0, []string{"FLUSHALL", badSyntax}, []string{"FUNCTION", "FLUSH", badSyntax})
}

// CheckKeys probes the access to keys of the target.
func (p Plan) CheckKeys(ctx context.Context, target *scan.Conn, keys []string) error {
	if err := target.Probe(ctx, 0, forEach(keys, "RESTORE", "0", "", badSyntax)...); err != nil || !p.Verify {
		return neededBy("the import", err)
	}
	return neededBy("--verify", probeReads(ctx, target, 0, keys))
}

// CheckLease probes the commands of a transfer.Lease. Nodes that do not know them pass.
func (p Plan) CheckLease(ctx context.Context, target *scan.Conn) error {
	requests := [][]string{{"CLIENT", "IMPORT-LEASE", badSyntax, "1", "0", "0"}}
	if p.Follow {
		requests = append(requests, []string{"CLIENT", "IMPORT-SOURCE", "OFF"})
	}
	return neededBy("the import's lease", target.ProbeQueued(ctx, 0, requests...))
}

// CheckFunctions probes the right to load function libraries.
func CheckFunctions(ctx context.Context, target *scan.Conn) error {
	return neededBy("the import of functions", target.ProbeQueued(ctx, 0, []string{"FUNCTION", "LOAD", badSyntax, ""}))
}

// CheckSource probes the commands of the phases after the snapshot. With Verify, it returns the number of keys.
func (p Plan) CheckSource(ctx context.Context, shard endpoint.Shard) (keys int64, err error) {
	source := scan.ToSource(shard.Endpoint)
	defer source.Close()
	if p.Follow && len(p.Filter.Match)+len(p.Filter.Exclude) > 0 {
		if err := source.Probe(ctx, 0, []string{"COMMAND"}); err != nil {
			return 0, neededBy("--follow with a key pattern", err)
		}
	}
	if !p.Verify {
		return 0, nil
	}
	dbs, keys, err := source.Databases(ctx, p.Filter)
	if err != nil {
		return 0, err
	}
	return keys, neededBy("--verify", p.checkScan(ctx, source, dbs))
}

// checkScan probes what a scan.Source needs.
func (p Plan) checkScan(ctx context.Context, source *scan.Conn, dbs []int) error {
	key := unusedKey()
	requests := [][]string{{"SCAN", "0"}, {"DUMP", key}}
	if len(dbs) > 0 && dbs[len(dbs)-1] != 0 {
		requests = append(requests, []string{"SELECT", "0"})
	}
	err := source.Probe(ctx, 0, requests...)
	if err == nil {
		err = probeReads(ctx, source, 0, []string{key})
	}
	if !errors.Is(err, scan.ErrKeyDenied) {
		return err
	}
	return source.EachPage(ctx, dbs, func(db int, keys []string) error {
		keys = slices.DeleteFunc(keys, func(key string) bool { return !p.Filter.Key(db, []byte(key)) })
		if len(keys) == 0 {
			return nil
		}
		return probeReads(ctx, source, db, keys)
	})
}

// probeReads reads only TTLs, which takes the same access as reading values. Either command for that suffices.
func probeReads(ctx context.Context, c *scan.Conn, db int, keys []string) error {
	if err := c.Probe(ctx, db, forEach(keys, "PEXPIRETIME")...); !errors.Is(err, scan.ErrCommandDenied) {
		return err
	}
	return c.Probe(ctx, db, forEach(keys, "PTTL")...)
}

func forEach(keys []string, command string, args ...string) (requests [][]string) {
	for _, key := range keys {
		requests = append(requests, append([]string{command, key}, args...))
	}
	return requests
}
