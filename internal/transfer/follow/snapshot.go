package follow

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
)

// snapshot is the transfer.Source of one shard.
type snapshot struct {
	transfer.Source
	shard    *shard
	expected int64 // keys, shortly before the snapshot
	keys     atomic.Int64
	streamDB int // the database in which the replication stream begins
	detach   func() bool
}

// Next implements transfer.Source. All calls must pass the same ctx.
func (s *snapshot) Next(ctx context.Context, p *transfer.Permit) (*transfer.Entry, error) {
	if s.detach == nil {
		s.detach = context.AfterFunc(ctx, s.shard.replica.Close)
	}
	e, err := s.Source.Next(ctx, p)
	switch {
	case errors.Is(err, io.EOF):
		s.detach()
		// Shards take their snapshots at different times, so a key that moved meanwhile may be in none.
		own := endpoint.Topology{Cluster: s.shard.Slots != nil, Shards: []endpoint.Shard{s.shard.Shard}}
		if err := own.Check(ctx); err != nil {
			return nil, err
		}
	case err != nil:
	case e.Kind == rdbfile.Key || e.Kind == rdbfile.Unsupported:
		if s.keys.Add(1); !s.shard.Serves(e.Key) {
			e.Kind = rdbfile.Orphaned
		}
	case e.Kind == rdbfile.Aux && string(e.Key) == "repl-stream-db":
		if s.streamDB, err = strconv.Atoi(string(e.Value)); err != nil {
			return nil, fmt.Errorf("invalid repl-stream-db %.40q", e.Value)
		}
	}
	return e, err
}

// Progress implements transfer.Source. It counts keys, because a diskless transfer does not announce its size.
func (s *snapshot) Progress() (done, total int64) {
	done = s.keys.Load()
	return done, max(done, s.expected)
}

// CountsKeys implements transfer.KeyCounter.
func (*snapshot) CountsKeys() {}

// countKeys sums the keyspace section of INFO.
func countKeys(info map[string]string) (total int64) {
	for name, value := range info {
		var db, keys int64
		if _, err := fmt.Sscanf(name+":"+value, "db%d:keys=%d", &db, &keys); err == nil {
			total += keys
		}
	}
	return total
}
