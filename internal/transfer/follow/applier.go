package follow

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/importlease"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
	"github.com/ringcache/ringcache/internal/transfer/psync"
	"github.com/ringcache/ringcache/server/replay"
)

const (
	// CheckpointPrefix begins the names of the keys that Session.Run adds to the target.
	CheckpointPrefix = importlease.KeyPrefix

	// cleanupTimeout bounds the removal of the checkpoint after a failure, when the target may be down.
	cleanupTimeout = 5 * time.Second
)

var errCheckpoint = errors.New("the target was flushed, has lost writes, or has expired keys because the import's lease ran out " +
	"or import-mode was turned off")

// applier writes one shard's batches to the target, each exactly once.
//
// A pipeline would not do. It orders only the commands of one slot, waits a round trip for each list push, and leaves
// an unknown subset applied when its node dies; INCR cannot be repeated. So a batch is a transaction that also does a
// compare-and-set on a checkpoint key, which counts the batches:
//
//	WATCH checkpoint; GET checkpoint
//	MULTI; commands; SET checkpoint n; EXEC    only if GET has returned n-1
//
// After any failure the applier starts over on another connection. If GET returns n, the batch has committed. If an
// earlier attempt is still under way, both watch the key that both write, and only one commits.
//
// The checkpoint is always overdue, so it exists only while the target keeps overdue keys. If other keys could expire,
// the import fails, and a killed import's checkpoint expires with its lease.
type applier struct {
	target     peer
	functions  *transfer.Target // for their changes, which no checkpoint guards
	checkpoint string           // a key of database 0
	committed  int64            // its value; it does not exist at 0
	watermark  int64            // its expiry in unix ms, which the lease's watermark must not exceed
	counts     *counts
}

// newApplier puts the checkpoint into one of the shard's slots, so that shards never wait for each other's slot locks.
func newApplier(target Dialer, own endpoint.Shard, counts *counts) *applier {
	for {
		key := CheckpointPrefix + rand.Text()
		if own.Serves([]byte(key)) {
			return &applier{target: peer{dial: target}, checkpoint: key, watermark: importlease.KeepAll, counts: counts}
		}
	}
}

// close removes the checkpoint, even if ctx has ended.
func (a *applier) close(ctx context.Context, failed bool) error {
	defer a.target.close()
	ctx = context.WithoutCancel(ctx)
	if failed {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, cleanupTimeout)
		defer cancel()
	}
	if _, err := a.target.do(ctx, "DEL", a.checkpoint); err != nil {
		return fmt.Errorf("delete the checkpoint %q from the target: %w", a.checkpoint, err)
	}
	return nil
}

// apply runs commands in order. Function changes are not transactional, so they run alone.
func (a *applier) apply(ctx context.Context, commands []psync.Command) (err error) {
	for len(commands) > 0 {
		n := slices.IndexFunc(commands, func(c psync.Command) bool { return c.Args[0] == "FUNCTION" })
		switch n {
		case 0:
			n, err = 1, a.changeFunctions(ctx, commands[0])
		case -1:
			n, err = len(commands), a.commit(ctx, commands)
		default:
			err = a.commit(ctx, commands[:n])
		}
		if err != nil {
			return err
		}
		a.counts.applied.Add(int64(n))
		commands = commands[n:]
	}
	return nil
}

// changeFunctions runs a command that the translator has made idempotent.
func (a *applier) changeFunctions(ctx context.Context, c psync.Command) error {
	if err := a.functions.Write(ctx, 0, c.Args...); err != nil && err.Error() != "ERR Library not found" {
		return refused(c.Args, err)
	}
	return nil
}

// commit runs commands as one transaction. Without commands, it checks and advances the checkpoint.
func (a *applier) commit(ctx context.Context, commands []psync.Command) error {
	previous, next := "", strconv.FormatInt(a.committed+1, 10)
	if a.committed > 0 {
		previous = strconv.FormatInt(a.committed, 10)
	}
	requests := a.transaction(commands, next)
	highestDB := 0
	for _, c := range commands {
		highestDB = max(highestDB, c.DB)
	}
	err := a.target.retry(ctx, func(ctx context.Context, c *client.Conn) error {
		switch current, err := a.watch(ctx, c, highestDB); {
		case err != nil:
			return err
		case current == previous:
			return execute(ctx, c, requests)
		case current == next:
			a.target.close() // ends the WATCH
			a.counts.unchecked.Add(int64(len(commands)))
			return nil
		}
		return transfer.Permanent(errCheckpoint)
	})
	if err == nil {
		a.committed++
	}
	return err
}

// watch returns the checkpoint's value. It also checks that db exists: after a SELECT that fails within EXEC, commands
// would run in the wrong database.
func (a *applier) watch(ctx context.Context, c *client.Conn, db int) (string, error) {
	var requests [][]string
	if db > 0 {
		requests = append(requests, selectDB(db), selectDB(0))
	}
	requests = append(requests, []string{"WATCH", a.checkpoint}, []string{"GET", a.checkpoint})
	replies, err := c.Pipeline(ctx, requests...)
	if err != nil {
		return "", err
	}
	return replies[len(replies)-1].Str, firstRefusal(requests, replies)
}

// transaction deletes the checkpoint first, so that SWAPDB cannot carry it off.
func (a *applier) transaction(commands []psync.Command, checkpoint string) [][]string {
	requests := slices.Grow([][]string{{"MULTI"}, {"DEL", a.checkpoint}}, len(commands))
	db := 0
	for _, c := range commands {
		if c.DB != db {
			requests, db = append(requests, selectDB(c.DB)), c.DB
		}
		requests = append(requests, c.Args)
	}
	if db != 0 {
		requests = append(requests, selectDB(0))
	}
	return append(requests, []string{"SET", a.checkpoint, checkpoint, "PXAT", strconv.FormatInt(a.watermark, 10)}, []string{"EXEC"})
}

func selectDB(db int) []string { return []string{"SELECT", strconv.Itoa(db)} }

// execute sends a transaction, from MULTI to EXEC.
func execute(ctx context.Context, c *client.Conn, requests [][]string) error {
	replies, err := c.Pipeline(ctx, requests...)
	if err != nil {
		return err
	}
	exec := len(requests) - 1
	if err := firstRefusal(requests, replies[:exec]); err != nil {
		return err
	}
	switch result := replies[exec]; {
	case strings.Contains(result.Str, "OOM "):
		return transfer.Permanent(fmt.Errorf("the target is full: %w", result.Err()))
	case result.Err() != nil: // not wrapped: the checkpoint makes a retry safe, whatever has failed
		return fmt.Errorf("a transaction failed on the target: %s", result.Str)
	case len(result.Elems) != exec-1:
		return errors.New("the target aborted a transaction")
	}
	if err := firstRefusal(requests[1:], replies[exec].Elems); err != nil {
		return transfer.Permanent(err) // the other commands have committed
	}
	return nil
}

func firstRefusal(requests [][]string, replies []client.Value) error {
	for i := range replies {
		if err := replies[i].Err(); err != nil && !replay.IsReplicatedError(requests[i][0], replies[i].Str) {
			return refused(requests[i], err)
		}
	}
	return nil
}

func refused(args []string, err error) error {
	return fmt.Errorf("%s failed on the target: %w", describe(args), err)
}
