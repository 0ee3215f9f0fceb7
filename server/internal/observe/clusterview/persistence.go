package clusterview

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// These topics are sent only with appendonly, which needs feature.Journal.
const (
	topicPersistence   = "persistence"
	topicSnapshot      = "snapshot"
	topicSnapshotAwait = "snapshot-await"
)

// snapshotPoll is how long one request waits for a snapshot, which may take much longer than an RPC may.
const snapshotPoll = rpc.AskTimeout / 4

// snapshotState is a node's reply about one of its snapshots.
type snapshotState struct {
	Number  uint64
	Running bool
	Err     string
}

func newSnapshotState(number uint64, running bool, err error) snapshotState {
	if err != nil {
		return snapshotState{Number: number, Err: err.Error()}
	}
	return snapshotState{Number: number, Running: running}
}

func (col *Collector) handlePersistence() {
	handleQuery(col, topicPersistence, func(none) stats.Persistence { return col.opt.Local.Persistence() })
	handleMutation(col, topicSnapshot, func(kind admin.SnapshotKind) snapshotState {
		number, err := col.opt.Local.RequestSnapshot(kind)
		return newSnapshotState(number, true, err)
	})
	rpc.HandleTopic(col.opt.RPC, topicSnapshotAwait, func(ctx context.Context, _ ring.NodeID, number uint64) (snapshotState, error) {
		ctx, cancel := context.WithTimeout(ctx, snapshotPoll)
		defer cancel()
		ended, err := col.opt.Local.AwaitSnapshot(ctx, number)
		return newSnapshotState(number, !ended, err), nil
	})
}

// Persistence merges the journals of the nodes in s that reply. Without appendonly, it asks no other node.
func (s scope) Persistence() stats.Persistence {
	sum := s.opt.Local.Persistence()
	if s.local || !sum.Enabled {
		return sum
	}
	all := queryAll[stats.Persistence](s, topicPersistence, none{})
	for i := range all {
		if res := &all[i]; res.Err == nil && res.ID != s.opt.RPC.Self().ID {
			sum.Add(&res.Value)
		}
	}
	return sum
}

// Snapshot implements admin.Scope. It skips only the nodes that are known to be down, since these serve no keys.
func (s scope) Snapshot(kind admin.SnapshotKind) error {
	all := mutateAll[snapshotState](s, topicSnapshot, kind)
	for i := range all {
		res := &all[i]
		for kind == admin.SnapshotSave && res.Err == nil && res.Value.Running && s.opt.Context.Err() == nil {
			res.Value, res.Err = rpc.Ask[snapshotState](s.opt.Context, s.opt.RPC, res.Member, topicSnapshotAwait, res.Value.Number)
		}
		switch {
		case errors.Is(res.Err, rpc.ErrDown):
		case res.Err != nil:
			return fmt.Errorf("ERR could not save on %s: %w", res.Addr, res.Err)
		case res.Value.Err != "":
			return fmt.Errorf("ERR could not save on %s: %s", res.Addr, res.Value.Err)
		case s.opt.Context.Err() != nil:
			return errors.New("ERR could not save: this node is stopping")
		}
	}
	return nil
}
