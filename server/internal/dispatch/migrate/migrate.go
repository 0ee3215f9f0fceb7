// Package migrate implements MIGRATE, on a goroutine of the client's node that acts as a client of both servers.
//
// Redis stops all other clients until the target has replied. Here nothing is locked: a key is watched, dumped and
// restored, and then deleted by a transaction that fails if the key has changed since. Routing, failover and
// deduplication are those of WATCH and EXEC. Slot locks would let a hot key move too, but would also let a slow target
// stall other clients, and deadlock a migration to the same cluster.
//
// A key is never deleted at the target, where another migration may have put its only copy.
package migrate

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
)

const (
	maxCalls    = 64      // concurrent calls on a node; each has one connection and one batch
	maxLarge    = 4       // how many of them may hold a value of more than batchBytes
	batchKeys   = 128     // keys per round trip to the target
	batchBytes  = 1 << 20 // their size; a larger value travels alone
	maxAttempts = 5       // for a key that keeps changing
)

// The text of every error in this package is a reply without the '-'.
var errBusy = errors.New("TRYAGAIN too many MIGRATE commands are running on this node")

func errChanged(key []byte) error {
	return fmt.Errorf("TRYAGAIN key '%s' changed during MIGRATE and was not moved: the target has an older value", command.Preview(key))
}

// Options connect a [Runner] to its node. Any goroutine may call the functions.
type Options struct {
	TLS      func(host string) *tls.Config // returns nil for a plain connection
	IsMember func(nodeID string) bool      // reports whether a node belongs to this cluster
}

// Runner runs the MIGRATE calls of one node. It is safe for concurrent use.
type Runner struct {
	opt          Options
	calls, large permits
}

// NewRunner returns an idle Runner.
func NewRunner(opt Options) *Runner {
	return &Runner{opt: opt, calls: make(permits, maxCalls), large: make(permits, maxLarge)}
}

type permits chan struct{}

func (p permits) acquire(ctx context.Context, timeout time.Duration) bool {
	select {
	case p <- struct{}{}:
		return true
	default: // a free permit must win against a short timeout
	}
	select {
	case p <- struct{}{}:
		return true
	case <-ctx.Done():
	case <-time.After(timeout):
	}
	return false
}

func (p permits) release() { <-p }

// Call is one MIGRATE command.
type Call struct {
	command.Migration
	Source Source
	Asking bool // send RESTORE-ASKING, as a cluster node does
}

// migration is the state of a running call.
type migration struct {
	Call
	runner *Runner
	target *target // nil until a key is found
	keyErr error   // the first failure of a single key, which does not stop the others
}

// Run runs a call, and reports whether any of its keys existed. The end of ctx interrupts waits for the target.
func (r *Runner) Run(ctx context.Context, call Call) (found bool, err error) {
	if !r.calls.acquire(ctx, call.Timeout) {
		return false, errBusy
	}
	defer r.calls.release()
	m := migration{Call: call, runner: r}
	for keys := range slices.Chunk(call.Keys, batchKeys) {
		if err = m.moveKeys(ctx, keys); err != nil {
			break
		}
	}
	if m.target != nil {
		m.target.close()
	}
	return m.target != nil, cmp.Or(m.keyErr, err)
}

// entry is a key on its way.
type entry struct {
	key  []byte
	size int64
	mark command.Mark
	value
	acked     *version // what the target has acknowledged, or nil
	ackedTerm uint64   // the term of the slot's primary at that time
}

// value is a snapshot of a key. A missing key has no payload.
type value struct {
	payload   []byte
	ttlMillis int64 // 0 = none
	expiresAt int64 // Unix milliseconds; negative = never
}

// version identifies a value without retaining it.
type version struct {
	sum       [sha256.Size]byte
	expiresAt int64
}

func (v *value) version() version { return version{sha256.Sum256(v.payload), v.expiresAt} }

func (v *version) expired() bool { return v.expiresAt >= 0 && v.expiresAt <= time.Now().UnixMilli() }

// moveKeys migrates up to batchKeys keys, and retries those that change meanwhile.
func (m *migration) moveKeys(ctx context.Context, keys [][]byte) error {
	var todo []*entry
	for _, key := range keys {
		if !slices.ContainsFunc(todo, func(e *entry) bool { return bytes.Equal(e.key, key) }) {
			todo = append(todo, &entry{key: key})
		}
	}
	for range maxAttempts {
		if err := m.Source.measure(todo); err != nil {
			return err
		}
		var again []*entry
		for len(todo) > 0 {
			n := batchLen(todo)
			changed, err := m.moveBatch(ctx, todo[:n])
			if err != nil {
				return err
			}
			todo, again = todo[n:], append(again, changed...)
		}
		if todo = again; len(todo) == 0 {
			return nil
		}
	}
	m.fail(errChanged(todo[0].key))
	return nil
}

func (m *migration) fail(err error) { m.keyErr = cmp.Or(m.keyErr, err) }

// batchLen returns how many of the first entries fit into batchBytes, but at least 1.
func batchLen(entries []*entry) int {
	var size int64
	for i, e := range entries {
		if size += e.size; size > batchBytes {
			return max(i, 1)
		}
	}
	return len(entries)
}

func isLarge(batch []*entry) bool { return batch[0].size > batchBytes }

// moveBatch makes one attempt, and returns the keys that it could not delete because they may have changed.
func (m *migration) moveBatch(ctx context.Context, batch []*entry) (changed []*entry, err error) {
	if isLarge(batch) {
		if !m.runner.large.acquire(ctx, m.Timeout) {
			return nil, errBusy
		}
		defer m.runner.large.release()
	}
	defer func() {
		for _, e := range batch {
			e.payload = nil
		}
	}()
	if m.Copy {
		_, err = m.copyBatch(ctx, batch)
		return nil, err
	}
	if err = m.Source.watch(batch); err != nil {
		return nil, err
	}
	copied, copyErr := m.copyBatch(ctx, batch)
	m.Source.unwatch(slices.DeleteFunc(slices.Clone(batch), func(e *entry) bool { return slices.Contains(copied, e) }))
	changed, err = m.Source.deleteUnchanged(copied)
	for _, e := range changed {
		e.acked, e.ackedTerm = new(e.version()), e.mark.Term
	}
	return changed, cmp.Or(copyErr, err)
}

// copyBatch reads the keys, and returns those whose value the target has acknowledged, even along with an error.
func (m *migration) copyBatch(ctx context.Context, batch []*entry) (copied []*entry, err error) {
	if err = m.Source.read(batch); err != nil {
		return nil, err
	}
	var send []*entry
	for _, e := range batch {
		switch {
		case e.payload == nil && (e.acked == nil || e.acked.expired()):
		case e.payload != nil && (e.acked == nil || m.Replace):
			// With REPLACE an equal value proves nothing: the change may have been the RESTORE, in this very cluster.
			send = append(send, e)
		case e.mark.Term != e.ackedTerm && e.version() == *e.acked: // a failover or handoff alone has failed the WATCH
			copied = append(copied, e)
		default:
			m.fail(errChanged(e.key))
		}
	}
	if len(send) == 0 {
		return copied, nil
	}
	if m.target == nil {
		if m.target, err = connect(ctx, &m.Call, m.runner.opt); err != nil {
			return copied, err
		}
	}
	for _, e := range send {
		m.target.write(m.restoreArgs(e)...)
	}
	for _, e := range send {
		switch err := m.target.awaitOK(); {
		case err == nil:
			copied = append(copied, e)
		case errors.Is(err, errRefused):
			m.fail(err)
		default:
			return copied, err
		}
	}
	return copied, nil
}

func (c *Call) restoreArgs(e *entry) [][]byte {
	args := [][]byte{[]byte("RESTORE"), e.key, strconv.AppendInt(nil, e.ttlMillis, 10), e.payload}
	if c.Asking {
		args[0] = []byte("RESTORE-ASKING")
	}
	if c.Replace {
		args = append(args, []byte("REPLACE"))
	}
	return args
}
