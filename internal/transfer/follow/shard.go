package follow

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
	"github.com/ringcache/ringcache/internal/transfer/psync"
)

// monitorInterval is how often a shard is asked for its offset, role and slots.
const monitorInterval = time.Second

// shard replicates one server of the source.
type shard struct {
	endpoint.Shard
	batchLimit int64            // its share of batchBytes
	permit     *transfer.Permit // for the stream
	wasPrimary bool
	replica    *psync.Replica
	snapshot   *snapshot
	spooled    *transfer.File // nil before Session.Spool
	counts     counts
	watermark  watermark

	readsConfig bool        // the user may run CONFIG GET
	hadReplica  atomic.Bool // a real one, at any time of the import
	warnings    []string
}

// counts are the numbers of commands in a Status.
type counts struct{ applied, filtered, unchecked atomic.Int64 }

func (sh *shard) wrap(err error) error { return fmt.Errorf("replicate %s: %w", sh, err) }

func (sh *shard) start(ctx context.Context, o psync.Options) error {
	source := &peer{dial: sh.Dial}
	defer source.close()
	var info map[string]string
	err := source.retry(ctx, func(ctx context.Context, c *client.Conn) (err error) {
		if info, err = endpoint.Info(ctx, c, "default"); err == nil {
			sh.inspect(ctx, c, info, o.Follow)
		}
		return err
	})
	if err != nil {
		return err
	}
	if sh.replica, err = psync.Start(ctx, sh.Endpoint, o); err != nil {
		return err
	}
	sh.wasPrimary = info["role"] == "master"
	sh.snapshot = &snapshot{Source: transfer.NewStream(sh.Addr, sh.replica.Snapshot(), 0), shard: sh, expected: countKeys(info)}
	return nil
}

// monitor probes the shard until that fails or ctx ends.
func (sh *shard) monitor(ctx context.Context) error {
	source := &peer{dial: sh.Dial}
	defer source.close()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(monitorInterval):
		}
		if _, err := sh.probe(ctx, source); err != nil {
			return err
		}
	}
}

// probe returns the shard's current offset, and checks that the stream up to there has all writes to the shard's keys.
func (sh *shard) probe(ctx context.Context, source *peer) (offset int64, err error) {
	err = source.retry(ctx, func(ctx context.Context, c *client.Conn) error {
		info, err := endpoint.Info(ctx, c, "default")
		if err == nil {
			err = sh.Check(ctx, c)
		}
		switch id := info["master_replid"]; {
		case errors.Is(err, endpoint.ErrTopology):
			return transfer.Permanent(err)
		case err != nil:
			return err
		case sh.wasPrimary && info["role"] != "master":
			return transfer.Permanent(errors.New("the source has failed over, and is no longer a primary"))
		case info["master_link_status"] == "down":
			return errors.New("the source is a replica that has lost its primary")
		case id != "" && id != sh.replica.ID(): // the offsets are not comparable, unless the replica can resume
			return errors.New("the source's replication ID has changed")
		}
		if offset, err = strconv.ParseInt(info["master_repl_offset"], 10, 64); err != nil {
			return transfer.Permanent(errors.New("the source's INFO has no master_repl_offset"))
		}
		if err := sh.avoidHarm(ctx, c, info); err != nil {
			return transfer.Permanent(err)
		}
		sh.replica.Observe(offset)
		sh.watermark.observe(info, offset, time.Now())
		return nil
	})
	return offset, err
}

// follow applies the stream until the cut-over. It parses the next batch while the target runs the last one.
func (sh *shard) follow(ctx context.Context, t *translator, a *applier, cutOver <-chan struct{}) error {
	if err := a.commit(ctx, nil); err != nil {
		return err
	}
	stream, err := sh.replica.Stream(sh.snapshot.streamDB)
	if err != nil {
		return err
	}
	last := batch{end: stream.Offset()}
	batches := make(chan batch)
	ctx, cancel := context.WithCancel(ctx)
	var reader sync.WaitGroup
	defer reader.Wait()
	defer sh.replica.Close()
	defer cancel()
	reader.Go(func() { sh.read(ctx, stream, t, batches) })

	source := &peer{dial: sh.Dial}
	defer source.close()
	tick := time.NewTicker(monitorInterval)
	defer tick.Stop()
	for stopAt := int64(math.MaxInt64); err == nil && (last.end < stopAt || last.inTransaction); {
		select {
		case <-ctx.Done():
			err = ctx.Err()
		case <-tick.C:
			err = sh.watermark.advance(ctx, a, last.end)
		case <-cutOver:
			cutOver = nil
			stopAt, err = sh.probe(ctx, source)
		case last = <-batches:
			if err = a.apply(ctx, last.commands); err == nil {
				clear(last.commands) // frees a large argument
				sh.counts.filtered.Add(last.filtered)
				sh.replica.Applied(last.end)
				err = last.err
			}
		}
	}
	if err != nil {
		return err
	}
	return a.commit(ctx, nil)
}

// read sends the stream's batches until one has an error, or ctx ends.
func (sh *shard) read(ctx context.Context, stream *psync.Stream, t *translator, batches chan<- batch) {
	defer sh.permit.Release()
	stream.Reserve = func(bytes int64) error { return sh.permit.Reserve(ctx, bytes) }
	send := func(b batch) bool {
		select {
		case batches <- b:
			return b.err == nil
		case <-ctx.Done():
			return false
		}
	}
	for {
		b := readBatch(ctx, stream, sh.replica.Received, sh.batchLimit, t)
		// An empty batch is received once the one before it has been applied.
		empty := batch{end: b.end, inTransaction: b.inTransaction}
		if !send(b) || sh.permit.Held() && !send(empty) {
			return
		}
		sh.permit.Release()
	}
}
