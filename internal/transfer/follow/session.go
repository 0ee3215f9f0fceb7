// Package follow imports from a running server or cluster by replication. It provides each shard's snapshot, and then
// applies the shard's writes to the target, in order and exactly once, until the cut-over.
//
// Shards have no key in common, so each has a pipeline of its own:
//
//	psync.Replica -> translator -> batch -> applier -> target
//
// Whatever could leave the target different from the source stops all of them with an error. The exceptions are what
// Redis does not send its own replicas either:
//   - some consumers without pending entries, and delivery counts that rereading has raised;
//   - the padding by a BITFIELD whose writes all overflow;
//   - in Redis 7.0, a group's entries-read;
//   - in Redis 8.8, some trimming by MINID ~ with ACKED or DELREF, and XDELEX with DELREF of deleted entries.
package follow

import (
	"context"
	"fmt"
	"sync"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
	"github.com/ringcache/ringcache/internal/transfer/psync"
)

// Dialer opens a logged-in connection that uses RESP2 and database 0.
type Dialer func(context.Context) (*client.Conn, error)

// Options configure Session.Run.
type Options struct {
	Target *transfer.Target
	Filter transfer.Filter
	Merge  bool // the target has data of its own, which a flush of the source must not delete
}

// Session replicates all shards of a source.
type Session struct {
	shards   []*shard
	ctx      context.Context // its cause is the first failure
	fail     context.CancelCauseFunc
	monitors sync.WaitGroup
}

// Start requests a snapshot from each shard. The error wraps psync.ErrForbidden if one refuses. The session lasts until
// ctx ends or Close is called.
func Start(ctx context.Context, source endpoint.Topology, o psync.Options) (*Session, error) {
	if err := source.Check(ctx); err != nil {
		return nil, err
	}
	s := &Session{}
	s.ctx, s.fail = context.WithCancelCause(ctx)
	for i, p := range transfer.NewPermits(len(source.Shards)) {
		s.shards = append(s.shards, &shard{Shard: source.Shards[i], batchLimit: batchBytes / int64(len(source.Shards)), permit: p})
	}
	if err := s.each(func(sh *shard) error { return sh.start(s.ctx, o) }); err != nil {
		s.Close()
		return nil, err
	}
	if o.Follow {
		for _, sh := range s.shards {
			s.monitors.Go(func() { s.fail(sh.wrap(sh.monitor(s.ctx))) })
		}
	}
	return s, nil
}

// each runs fn for all shards concurrently. An error ends the session.
func (s *Session) each(fn func(*shard) error) error {
	var running sync.WaitGroup
	for _, sh := range s.shards {
		running.Go(func() {
			if err := fn(sh); err != nil {
				s.fail(sh.wrap(err))
			}
		})
	}
	running.Wait()
	return context.Cause(s.ctx)
}

// Close disconnects from the source, and frees the spools.
func (s *Session) Close() {
	s.fail(nil)
	s.monitors.Wait()
	s.freeSnapshots()
	for _, sh := range s.shards {
		if sh.replica != nil {
			sh.replica.Close()
		}
	}
}

// Sources returns the shards' snapshots.
func (s *Session) Sources() []transfer.Source {
	var sources []transfer.Source
	for _, sh := range s.shards {
		sources = append(sources, sh.snapshot)
	}
	return sources
}

// Run applies the source's writes, and then closes the session. The target must have all snapshots, and keep
// overdue keys. Run returns nil once the target has everything that the source had when cutOver was closed.
func (s *Session) Run(o Options, cutOver <-chan struct{}) error {
	defer s.Close()
	s.freeSnapshots()
	target := &peer{dial: o.Target.Dialer()}
	commands, err := loadCommands(s.ctx, target)
	target.close()
	if err != nil {
		return fmt.Errorf("target: %w", err)
	}
	return s.each(func(sh *shard) error {
		t := &translator{commands: commands, merge: o.Merge, shard: sh.Shard, sharded: len(s.shards) > 1}
		t.filter = commandFilter{Filter: o.Filter, source: &peer{dial: sh.Dial}}
		defer t.filter.source.close()
		a := newApplier(o.Target.Dialer(), sh.Shard, &sh.counts)
		a.functions = o.Target
		err := sh.follow(s.ctx, t, a, cutOver)
		if closeErr := a.close(s.ctx, err != nil); err == nil {
			err = closeErr
		}
		return err
	})
}

// Status is the progress of Run.
type Status struct {
	Commands int64 `json:"commands"` // applied to the target
	Filtered int64 `json:"filtered"` // left out by the filter
	// Unchecked commands were applied, but a failing node lost their replies. An error among them would go unnoticed.
	Unchecked int64         `json:"unchecked"`
	LagBytes  int64         `json:"lag_bytes"` // the sum over all shards
	LagMillis int64         `json:"lag_ms"`    // the maximum
	Shards    []ShardStatus `json:"shards"`
}

// ShardStatus is the progress of one source server.
type ShardStatus struct {
	Addr       string `json:"addr"`
	Offset     int64  `json:"offset"` // the replication offset that the target has
	LagBytes   int64  `json:"lag_bytes"`
	Reconnects int64  `json:"reconnects"`
}

// Status may be called during and after Run.
func (s *Session) Status() (status Status) {
	for _, sh := range s.shards {
		lag := sh.replica.Lag()
		status.Commands += sh.counts.applied.Load()
		status.Filtered += sh.counts.filtered.Load()
		status.Unchecked += sh.counts.unchecked.Load()
		status.LagBytes += lag.Bytes
		status.LagMillis = max(status.LagMillis, lag.Time.Milliseconds())
		status.Shards = append(status.Shards, ShardStatus{sh.Addr, lag.Applied, lag.Bytes, sh.replica.Reconnects()})
	}
	return status
}
