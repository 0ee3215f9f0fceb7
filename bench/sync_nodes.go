package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/ring"
)

// How `bench sync` stops and starts a subject's last node, and tells that it is in sync.

func (r *copyRun) last() *process { return r.s.procs[len(r.s.procs)-1] }

// endLast signals the last node, and waits until it has exited.
func (r *copyRun) endLast(ctx context.Context, signal os.Signal) error {
	p := r.last()
	if err := p.Process.Signal(signal); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-p.ended:
	}
	if signal == syscall.SIGTERM && !p.ProcessState.Success() {
		return r.s.checkAlive()
	}
	r.s.procs = r.s.procs[:len(r.s.procs)-1]
	return nil
}

func (r *copyRun) startAgain(context.Context) error {
	return r.s.start(r.lastArgs[0], r.lastArgs[1:]...)
}

// empty kills the last node, which has no journal, and waits for the failover. A peer's last process is empty already.
func (r *copyRun) empty(ctx context.Context) error {
	if r.peer {
		return nil
	}
	if err := r.endLast(ctx, syscall.SIGKILL); err != nil {
		return err
	}
	return pollUntil(ctx, func() (bool, error) {
		st, node, err := r.lastStatus(ctx)
		return err == nil && node.State == client.StateDown && st.Slots.Unserved == 0, err
	})
}

func (s *subject) status(ctx context.Context) (*client.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	c, err := client.Dial(ctx, addr(s.port), client.Options{})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.Status(ctx)
}

// lastStatus returns the first node's view of the cluster, and of the last node.
func (r *copyRun) lastStatus(ctx context.Context) (*client.Status, *client.NodeStatus, error) {
	st, err := r.s.status(ctx)
	if err != nil {
		return nil, nil, err
	}
	at := slices.IndexFunc(st.Nodes, func(n client.NodeStatus) bool { return n.Addr == addr(r.lastPort) })
	if at < 0 {
		return nil, nil, fmt.Errorf("the status lacks the node on port %d", r.lastPort)
	}
	return st, &st.Nodes[at], nil
}

// rebuilt reports whether the other nodes have replaced all copies of the last one.
func (r *copyRun) rebuilt(ctx context.Context) (bool, error) {
	st, node, err := r.lastStatus(ctx)
	return err == nil && st.Settled(len(r.staying)) && node.PrimarySlots+node.ReplicaSlots == 0, err
}

// returned reports whether the last node is in sync, and has about its share of the slots. It does not wait for
// primary balancing, which moves no data.
func (r *copyRun) returned(ctx context.Context) (bool, error) {
	st, node, err := r.lastStatus(ctx)
	if err != nil {
		return false, err
	}
	st.Slots.Migrating = 0
	return st.Settled(len(r.s.ports)) && st.Rebalance.Slots == 0 && node.PID == r.last().Process.Pid &&
		node.PrimarySlots+node.ReplicaSlots >= r.lastSlots*9/10, nil
}

// awaitEven waits until each node is within 5% of its share of the primaries and of the replicas. A new cluster reports
// that it has settled even between the steps in which it spreads them.
func (s *subject) awaitEven(ctx context.Context) error {
	share := client.TotalSlots / len(s.ports)
	near := func(n, want int) bool { return max(n-want, want-n) <= want/20 }
	return s.await(ctx, s.port, func(ctx context.Context, c *client.Conn) error {
		st, err := c.Status(ctx)
		if err != nil {
			return err
		}
		for _, n := range st.Nodes {
			if !near(n.PrimarySlots, share) || !near(n.ReplicaSlots, share*(s.copies-1)) {
				return fmt.Errorf("%s has %d primary and %d replica slots", n.Addr, n.PrimarySlots, n.ReplicaSlots)
			}
		}
		if !st.Settled(len(s.ports)) {
			return errors.New("the cluster has not settled")
		}
		return nil
	})
}

// placeKeys notes the last node's share. With oneSlot, it gives the keys a hash tag whose replica is on that node.
func (r *copyRun) placeKeys(ctx context.Context, oneSlot bool) error {
	if err := r.s.awaitEven(ctx); err != nil {
		return err
	}
	_, node, err := r.lastStatus(ctx)
	if err != nil {
		return err
	}
	if !oneSlot {
		r.lastSlots = client.TotalSlots * r.s.copies / len(r.s.ports)
		r.lastShare = float64(node.PrimarySlots+node.ReplicaSlots) / client.TotalSlots
		return nil
	}
	c, err := client.Dial(ctx, addr(r.s.port), client.Options{})
	if err != nil {
		return err
	}
	defer c.Close()
	ranges, err := c.Slots(ctx)
	if err != nil {
		return err
	}
	for i := range 256 {
		tag := fmt.Sprintf("{%02x}", i)
		slot := int(ring.SlotOf([]byte(tag)))
		for _, s := range ranges {
			if s.Start <= slot && slot <= s.End && len(s.Replicas) > 0 && s.Replicas[0].ID == node.ID {
				r.data.prefix, r.s.clusterAware = tag, false // a cluster-aware fill needs keys on every node
				return nil
			}
		}
	}
	return errors.New("no hash tag has its replica on the last node")
}

// awaitDisks waits until no node compacts its journal.
func (r *copyRun) awaitDisks(ctx context.Context) error {
	for _, port := range r.s.ports {
		if err := pollUntil(ctx, func() (bool, error) {
			n, err := queryInfo(ctx, port, "persistence", "aof_rewrite_in_progress")
			return n == 0, err
		}); err != nil {
			return err
		}
	}
	return nil
}

// startReplica starts a second Valkey or Redis, which attachReplica makes a replica of the first.
func (s *subject) startReplica(ctx context.Context) error {
	return s.startRedis(ctx, append([]string{"--dbfilename", "replica.rdb"}, s.serverFlags...)...)
}

func (s *subject) attachReplica(ctx context.Context) error {
	_, err := query(ctx, s.ports[1], "REPLICAOF", "127.0.0.1", strconv.Itoa(s.port))
	return err
}

// countSnapshotBytes turns off Redis 8's separate channel for snapshots, whose bytes it does not count.
func (s *subject) countSnapshotBytes(ctx context.Context) {
	_, _ = query(ctx, s.port, "CONFIG", "SET", "repl-rdb-channel", "no") // other servers lack the setting
}

// replicaCaughtUp returns a condition: a peer's replica has applied what its primary had when the link was first seen
// up, and the primary has reaped its child.
func (r *copyRun) replicaCaughtUp() func(context.Context) (bool, error) {
	target := int64(-1)
	return func(ctx context.Context) (bool, error) {
		replica, _ := query(ctx, r.lastPort, "INFO", "replication") // it fails while the replica starts
		if !strings.Contains(replica.Str, "master_link_status:up") {
			return false, nil
		}
		primary, err := query(ctx, r.s.port, "INFO", "replication", "persistence")
		if err == nil && target < 0 {
			target, err = infoInt(primary.Str, "master_repl_offset")
		}
		if err != nil {
			return false, err
		}
		offset, err := infoInt(replica.Str, "slave_repl_offset")
		return offset >= target && strings.Contains(primary.Str, "rdb_bgsave_in_progress:0"), err
	}
}

// childSeconds returns the CPU time of a peer's exited children. /proc has it only in ticks of 10 ms.
func (s *subject) childSeconds(ctx context.Context) (total float64, err error) {
	info, err := query(ctx, s.port, "INFO", "cpu")
	if err != nil {
		return 0, err
	}
	for _, field := range []string{"used_cpu_sys_children:", "used_cpu_user_children:"} {
		_, rest, _ := strings.Cut(info.Str, field)
		text, _, _ := strings.Cut(rest, "\r\n")
		seconds, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return 0, fmt.Errorf("%s %w", field, err)
		}
		total += seconds
	}
	return total, nil
}
