package clustertest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/ring"
)

const (
	digestBatch = 500 // keys per pipeline
	digestTries = 5   // how often a key must differ, while its primary does not change it
)

// replicaChecker compares the value and expiry of every key on its replica and its primary. Clients may keep writing.
type replicaChecker struct {
	c *Cluster
	// known has the keys that the primaries have had since the last check. A replica must not keep those that are gone.
	known map[string]bool
}

func newReplicaChecker(c *Cluster) *replicaChecker {
	return &replicaChecker{c: c, known: map[string]bool{}}
}

// noteKeys adds the present keys to those that the next check compares.
func (r *replicaChecker) noteKeys(t *testing.T) {
	t.Helper()
	cl := r.c.Nodes[0].Client()
	defer cl.Close()
	eventuallyNoError(t, "a list of the keys", func() error {
		it := cl.Scan(t.Context(), 0, "", 2*digestBatch).Iterator()
		for key := range it.Vals(t.Context()) {
			r.known[key] = true
		}
		return it.Err()
	})
}

func (r *replicaChecker) check(t *testing.T) {
	t.Helper()
	before := r.known
	r.known = map[string]bool{}
	r.noteKeys(t)
	maps.Copy(before, r.known)
	for _, n := range r.c.Nodes {
		unchecked := maps.Clone(before)
		eventuallyNoError(t, "the replicas on "+n.Addr()+" to be compared", func() error { return compareReplicasOn(t, n, unchecked) })
	}
}

func eventuallyNoError(t *testing.T, what string, try func() error) {
	t.Helper()
	var err error
	if !poll(readyTimeout, func() bool { err = try(); return err == nil }) {
		t.Fatalf("waited %v for %s: %v", readyTimeout, what, err)
	}
}

// compareReplicasOn fails t if one of the keys differs on the node's replicas. It deletes the keys that it has
// compared. An error asks for another try.
func compareReplicasOn(t *testing.T, n *Node, keys map[string]bool) error {
	t.Helper()
	ctx, cl := t.Context(), n.Client()
	defer cl.Close()
	primaries, replicas := cl.Conn(), cl.Conn()
	defer primaries.Close()
	defer replicas.Close()
	for _, cmd := range []*redis.Cmd{
		primaries.Do(ctx, "CLIENT", "NO-TOUCH", "ON"), replicas.Do(ctx, "CLIENT", "NO-TOUCH", "ON"), replicas.Do(ctx, "READONLY"),
	} {
		if cmd.Err() != nil {
			return cmd.Err()
		}
	}
	slots, err := replicaSlotsOf(ctx, cl, n)
	if err != nil {
		return err
	}
	maps.DeleteFunc(keys, func(key string, _ bool) bool { return !slots.Has(ring.SlotOf([]byte(key))) })
	for batch := range slices.Chunk(slices.Collect(maps.Keys(keys)), digestBatch) {
		differences, err := compareDigests(ctx, primaries, replicas, batch)
		if err != nil {
			return err
		}
		if len(differences) > 0 {
			t.Fatalf("on the replicas of %s, %d of %d keys differ: %.1000q", n.Addr(), len(differences), len(batch), differences)
		}
		for _, key := range batch {
			delete(keys, key)
		}
	}
	return nil
}

func replicaSlotsOf(ctx context.Context, cl *redis.Client, n *Node) (*ring.SlotSet, error) {
	ranges, err := cl.ClusterSlots(ctx).Result() //nolint:staticcheck // most clients still use it
	slots := new(ring.SlotSet)
	for _, r := range ranges {
		if slices.IndexFunc(r.Nodes, func(m redis.ClusterNode) bool { return n.IsAt(m.Addr) }) > 0 {
			for slot := r.Start; slot <= r.End; slot++ {
				slots.Add(uint16(slot))
			}
		}
	}
	return slots, err
}

// compareDigests describes the keys that differ. A write between two reads makes it read that key again.
func compareDigests(ctx context.Context, primaries, replicas *redis.Conn, keys []string) (differences []string, err error) {
	var last map[string]string
	for range digestTries {
		want, err := readDigests(ctx, primaries, keys)
		if err != nil {
			return nil, err
		}
		got, err := readLocalDigests(ctx, replicas, keys)
		if err != nil {
			return nil, err
		}
		differences = nil
		keys = slices.DeleteFunc(slices.Clone(keys), func(key string) bool {
			if changes := last != nil && last[key] != want[key]; changes || got[key] == want[key] {
				return true
			}
			differences = append(differences, fmt.Sprintf("%s is %.80s, but %.80s on its primary", key, got[key], want[key]))
			return false
		})
		if last = want; len(keys) == 0 {
			break
		}
	}
	return differences, nil
}

// readLocalDigests fails if the node has forwarded a read, as it does until its stream is confirmed.
func readLocalDigests(ctx context.Context, replicas *redis.Conn, keys []string) (map[string]string, error) {
	calls := func() int { return numberAfter(replicas.Info(ctx, "commandstats").Val(), "cmdstat_pexpiretime:calls=") }
	before := calls()
	digests, err := readDigests(ctx, replicas, keys)
	if served := calls() - before; err == nil && served != len(keys) {
		return nil, fmt.Errorf("the node has served %d of %d reads itself", served, len(keys))
	}
	return digests, err
}

func readDigests(ctx context.Context, conn *redis.Conn, keys []string) (map[string]string, error) {
	replies, _ := conn.Pipelined(ctx, func(p redis.Pipeliner) error {
		for _, key := range keys {
			p.Do(ctx, "DIGEST", key)
			p.Do(ctx, "PEXPIRETIME", key)
		}
		return nil
	})
	digests := map[string]string{}
	for i, key := range keys {
		value, err := replies[2*i].(*redis.Cmd).Result()
		if redis.HasErrorPrefix(err, "WRONGTYPE") {
			value, err = readCollection(ctx, conn, key)
		}
		if err = unlessMiss(err); err != nil {
			return nil, err
		}
		expiry, err := replies[2*i+1].(*redis.Cmd).Result()
		if err != nil {
			return nil, err
		}
		digests[key] = fmt.Sprintf("until %v: %v", expiry, value)
	}
	return digests, nil
}

// readCollection returns a value that prints the same whatever its encoding.
func readCollection(ctx context.Context, conn *redis.Conn, key string) (any, error) {
	switch kind, err := conn.Type(ctx, key).Result(); kind {
	case "list":
		return conn.LRange(ctx, key, 0, -1).Result()
	case "hash":
		return conn.HGetAll(ctx, key).Result()
	case "set":
		return conn.SMembersMap(ctx, key).Result()
	case "zset":
		return conn.ZRangeWithScores(ctx, key, 0, -1).Result()
	case "stream":
		return conn.XRange(ctx, key, "-", "+").Result()
	default:
		return kind, err
	}
}
