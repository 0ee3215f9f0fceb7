package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/bench/load"
	"github.com/ringcache/ringcache/client"
)

const (
	syncPoll    = 50 * time.Millisecond
	syncTimeout = 5 * time.Minute
	// syncStartBytes is the replication traffic, beyond handshakes and maps, that shows that a full sync has begun.
	syncStartBytes = 256 << 10
	// syncIdleBytes is the traffic per poll, excluding client writes, below which a full sync may be over.
	syncIdleBytes = 256 << 10
	// requestOverhead is an upper bound on the size of a write without its key and value, in bytes.
	requestOverhead = 100
)

// grow adds a node, waits until it has its data, and records the transfer in r.
func (s *subject) grow(ctx context.Context, o *syncOptions, cached string, l *load.Load, r *syncResult) error {
	ctx, cancel := context.WithTimeoutCause(ctx, syncTimeout, fmt.Errorf("the new node is not in sync after %v", syncTimeout))
	defer cancel()
	if s.name == subjectRedis {
		// Redis 8 does not count the bytes on its separate channel for snapshots. Older versions lack the setting.
		_, _ = query(ctx, s.port, "CONFIG", "SET", "repl-rdb-channel", "no")
	}
	from := s.ports
	sent, err := replicaBytes(ctx, from)
	if err != nil {
		return err
	}
	began := time.Now()
	if err := s.addReplica(cached, o.threads); err != nil {
		return err
	}
	var moved time.Duration
	if len(from) > 1 {
		moved, err = s.rebalance(ctx, int64(o.limit*(1<<20)), l, r)
	} else {
		moved, err = s.awaitFullSync(ctx, o, sent, l, r)
	}
	if err != nil {
		return err
	}
	r.total, r.transfer = time.Since(began), moved
	now, err := replicaBytes(ctx, from)
	r.bytes = now - sent
	return err
}

// awaitFullSync waits until the first replica is in sync, and returns the duration of the transfer.
func (s *subject) awaitFullSync(ctx context.Context, o *syncOptions, sent int64, l *load.Load, r *syncResult) (time.Duration, error) {
	writes := int64(o.rate * syncPoll.Seconds() * float64(o.data.keyLen+o.data.valueLen+requestOverhead))
	var moving time.Time // the last poll before data flowed; up to syncPoll early, so the speed is never overstated
	looked, last := time.Now(), sent
	for {
		at := time.Now()
		now, err := replicaBytes(ctx, s.ports[:1])
		if err != nil {
			return 0, err
		}
		if moving.IsZero() && now-sent > syncStartBytes {
			moving, r.joining = looked, l.Cut()
		}
		if now-last < syncIdleBytes+writes && s.replicated(ctx) { // query only when idle, so as not to add latency
			if moving.IsZero() {
				r.joining = l.Cut()
				return 0, nil
			}
			return time.Since(moving), nil
		}
		looked, last = at, now
		if err := sleep(ctx, syncPoll); err != nil {
			return 0, err
		}
	}
}

// rebalance waits for the new node to join, runs a rebalance, and returns its duration.
func (s *subject) rebalance(ctx context.Context, bytesPerSecond int64, l *load.Load, r *syncResult) (time.Duration, error) {
	c, err := client.Dial(ctx, addr(s.port), client.Options{})
	if err != nil {
		return 0, err
	}
	defer c.Close()
	if err := pollUntil(ctx, func() (bool, error) {
		st, err := c.Status(ctx)
		return err == nil && st.Settled(len(s.procs)), err
	}); err != nil {
		return 0, err
	}
	r.joining = l.Cut()
	began := time.Now()
	plan, err := c.Rebalance(ctx, bytesPerSecond)
	if err != nil || plan.ID == 0 { // plan ID 0 means that there is nothing to move
		return 0, err
	}
	err = pollUntil(ctx, func() (bool, error) {
		st, err := c.RebalanceStatus(ctx)
		if err != nil || st.ID < plan.ID || st.Running() { // this node may not know the plan yet
			return false, err
		}
		if st.ID > plan.ID || st.State != "done" {
			return false, fmt.Errorf("the rebalance is %s: %d of %d slots moved", st.State, st.SlotsDone, st.Slots)
		}
		return true, nil
	})
	return time.Since(began), err
}

func pollUntil(ctx context.Context, done func() (bool, error)) error {
	for {
		if yes, err := done(); yes || err != nil {
			return err
		}
		if err := sleep(ctx, syncPoll); err != nil {
			return err
		}
	}
}

// addReplica starts a process that replicates the first one, or joins its cluster.
func (s *subject) addReplica(cached string, threads int) error {
	if s.name == subjectRedis {
		return s.launchRedis("--replicaof", "127.0.0.1 "+strconv.Itoa(s.port), "--dbfilename", "replica.rdb")
	}
	_, build := cutBuild(s.name)
	return s.addNode(cmp.Or(build, cached), freePorts(1)[0], threadFlags(threads))
}

// replicated reports whether the first replica is in sync. A failed query counts as false.
func (s *subject) replicated(ctx context.Context) bool {
	if s.name != subjectRedis {
		c, err := client.Dial(ctx, addr(s.port), client.Options{})
		if err != nil {
			return false
		}
		defer c.Close()
		st, err := c.Status(ctx)
		return err == nil && st.Settled(len(s.procs))
	}
	// Ask the replica, because the primary reports it online before it has loaded the data.
	info, err := query(ctx, s.ports[len(s.ports)-1], "INFO", "replication")
	return err == nil && strings.Contains(info.Str, "master_link_status:up")
}

// replicaBytes returns the total replication output of the nodes on ports.
func replicaBytes(ctx context.Context, ports []int) (total int64, err error) {
	for _, port := range ports {
		n, err := queryInfo(ctx, port, "stats", "total_net_repl_output_bytes")
		if err != nil {
			return 0, err
		}
		total += n
	}
	return total, nil
}
