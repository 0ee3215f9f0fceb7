// Package migrate implements MIGRATE, on a goroutine of the client's node that acts as a client of both servers.
//
// Redis stops all other clients until the target has replied. Here nothing is locked: a key is watched, dumped and
// restored, and then deleted by a transaction that fails if the key has changed since. Routing, failover and
// deduplication are those of WATCH and EXEC. Slot locks would let a hot key move too, but would also let a slow target
// stall other clients, and deadlock a migration to the same cluster.
//
// The target's key may be the only copy of a newer value: another migration may have moved it there, or the target may
// be this very database. So it is never deleted, and REPLACE overwrites it only in a transaction, which watches it from
// before the source's key is read. That takes two round trips for each key, so the first attempt omits REPLACE.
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
	maxAttempts = 5       // for a key that keeps changing on either server
)

// The text of every error in this package is a reply without the '-'.
var errBusy = errors.New("TRYAGAIN too many MIGRATE commands are running on this node")

func errChanged(key []byte) error {
	return fmt.Errorf("TRYAGAIN key '%s' changed during MIGRATE and was not transferred", command.Preview(key))
}

// Runner runs the MIGRATE calls of one node. It is safe for concurrent use.
type Runner struct {
	tlsFor       func(host string) *tls.Config
	calls, large permits
}

// NewRunner returns an idle Runner. Any goroutine may call tlsFor, which returns nil for a plain connection.
func NewRunner(tlsFor func(host string) *tls.Config) *Runner {
	return &Runner{tlsFor: tlsFor, calls: make(permits, maxCalls), large: make(permits, maxLarge)}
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
	found  bool    // the target has acknowledged a key
	keyErr error   // the first failure of a single key, which does not stop the others
}

// Run runs a call, and reports whether it transferred a key. The end of ctx interrupts waits for the target.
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
	return m.found, cmp.Or(m.keyErr, err)
}

// entry is a key on its way.
type entry struct {
	key       []byte
	size      int64
	mark      command.Mark
	overwrite bool // this attempt uses REPLACE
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
		for _, e := range todo {
			e.overwrite = m.Replace
		}
	}
	m.fail(errChanged(todo[0].key))
	return nil
}

func (m *migration) fail(err error) { m.keyErr = cmp.Or(m.keyErr, err) }

// batchLen returns how many of the first entries fit into batchBytes, but at least 1. A key to overwrite
// travels alone: EXEC ends all watches, and a Redis Cluster refuses a transaction over several slots.
func batchLen(entries []*entry) int {
	var size int64
	for i, e := range entries {
		if size += e.size; size > batchBytes || e.overwrite {
			return max(i, 1)
		}
	}
	return len(entries)
}

func isLarge(batch []*entry) bool { return batch[0].size > batchBytes }

// moveBatch makes one attempt, and returns the keys that need another.
func (m *migration) moveBatch(ctx context.Context, batch []*entry) (again []*entry, err error) {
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
		_, again, err = m.copyBatch(ctx, batch)
		return again, err
	}
	if err = m.Source.watch(batch); err != nil {
		return nil, err
	}
	copied, again, copyErr := m.copyBatch(ctx, batch)
	m.Source.unwatch(slices.DeleteFunc(slices.Clone(batch), func(e *entry) bool { return slices.Contains(copied, e) }))
	changed, err := m.Source.deleteUnchanged(copied)
	for _, e := range changed {
		e.acked, e.ackedTerm = new(e.version()), e.mark.Term
	}
	return append(again, changed...), cmp.Or(copyErr, err)
}

// copyBatch reads and sends the keys. It returns those whose value the target has acknowledged, even along with an
// error, and those that the target has to overwrite in another attempt.
func (m *migration) copyBatch(ctx context.Context, batch []*entry) (copied, again []*entry, err error) {
	overwrite := batch[0].overwrite
	if overwrite {
		defer m.target.discard()
		if err = m.target.begin(batch[0].key, m.Asking); err != nil {
			return nil, nil, m.unlessRefused(err)
		}
	}
	if err = m.Source.read(batch); err != nil {
		return nil, nil, err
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
	if len(send) > 0 && m.target == nil {
		if m.target, err = connect(ctx, &m.Call, m.runner.tlsFor); err != nil {
			return copied, nil, err
		}
	}
	for _, e := range send {
		m.target.write(m.restoreArgs(e)...)
	}
	for _, e := range send {
		if overwrite {
			err = m.target.commit()
		} else {
			err = m.target.await(replyOK)
		}
		switch {
		case err == nil:
			copied, m.found = append(copied, e), true
		case m.Replace && isConflict(err):
			again = append(again, e)
		case m.unlessRefused(err) != nil:
			return copied, nil, err
		}
	}
	return copied, again, nil
}

// unlessRefused returns an error that ends the call. A refusal by the target fails only one key.
func (m *migration) unlessRefused(err error) error {
	if !errors.Is(err, errRefused) {
		return err
	}
	m.fail(err)
	return nil
}

func (c *Call) restoreArgs(e *entry) [][]byte {
	args := [][]byte{[]byte("RESTORE"), e.key, strconv.AppendInt(nil, e.ttlMillis, 10), e.payload}
	if c.Asking {
		args[0] = []byte("RESTORE-ASKING")
	}
	if e.overwrite {
		args = append(args, []byte("REPLACE"))
	}
	return args
}
