package transfer

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/importlease"
	"github.com/ringcache/ringcache/internal/keyfilter"
)

const (
	// LeaseDuration is how long a lease outlives its import. It allows for several attempts at a renewal.
	LeaseDuration       = 20 * time.Second
	leaseRenewInterval  = 2 * time.Second
	leaseAttemptTimeout = 4 * time.Second
)

var (
	// ErrNoLeases is wrapped if the target has older nodes, or the user may not take a lease.
	ErrNoLeases = errors.New("the target grants no lease")
	// ErrLeaseLost is wrapped if a lease may have ended before its import.
	ErrLeaseLost = errors.New("the import has lost its lease on the target, which may have evicted or expired imported keys")
)

// Filter selects the keys of an import.
type Filter = keyfilter.Filter

// Lease keeps the target from evicting imported keys, until it is released or this process stops renewing it.
type Lease struct {
	target    *Target
	id        string
	token     int64
	watermark func() int64
	stop      context.CancelFunc
	stopped   chan struct{}
}

// Lease acquires a lease for the keys that scope selects, and renews it until Release. It calls lost if that fails. A
// target that does not accept the scope protects all keys.
//
// If watermark is not nil, the target also keeps the overdue keys that expired at or after the Unix milliseconds that
// it returns, and shows them to the connections that t opens from now on.
func (t *Target) Lease(ctx context.Context, scope Filter, watermark func() int64, lost func(error)) (*Lease, error) {
	l := &Lease{target: t, id: rand.Text()[:importlease.MaxIDBytes], watermark: watermark, stopped: make(chan struct{})}
	var err error
	if l.token, err = l.request(ctx, LeaseDuration, scope.Args()...); Refused(err) && !scope.All() {
		l.token, err = l.request(ctx, LeaseDuration)
	}
	switch {
	case Refused(err):
		return nil, fmt.Errorf("%w: %w", ErrNoLeases, err)
	case err != nil:
		return nil, fmt.Errorf("take a lease on the target: %w", err)
	case l.token == 0:
		return nil, errors.New("too many imports are running on the target")
	}
	t.importer.Store(watermark != nil)
	ctx, l.stop = context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		defer close(l.stopped)
		for sleep(ctx, leaseRenewInterval) == nil {
			if err := l.Renew(ctx); err != nil && ctx.Err() == nil {
				lost(err)
				return
			}
		}
	}()
	return l, nil
}

// Renew extends the lease. If it succeeds, the lease has been in effect without a gap.
func (l *Lease) Renew(ctx context.Context) error {
	token, err := l.request(ctx, LeaseDuration)
	if err == nil && token == l.token {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrLeaseLost, cmp.Or(err, fmt.Errorf("cachectl was paused or disconnected for over %s", LeaseDuration)))
}

// Release ends the lease, even if ctx has ended. After an error, the lease runs out by itself.
func (l *Lease) Release(ctx context.Context) error {
	l.stop()
	<-l.stopped
	l.target.importer.Store(false)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), LeaseDuration)
	defer cancel()
	_, err := l.request(ctx, 0)
	return err
}

func (l *Lease) request(ctx context.Context, duration time.Duration, options ...string) (token int64, err error) {
	var watermark int64
	if l.watermark != nil {
		watermark = max(l.watermark(), importlease.KeepAll)
	}
	args := []string{"CLIENT", "IMPORT-LEASE", l.id}
	for _, n := range []int64{l.token, duration.Milliseconds(), watermark} {
		args = append(args, strconv.FormatInt(n, 10))
	}
	args = append(args, options...)
	err = l.target.withConn(ctx, func(ctx context.Context, c *client.Conn) error {
		ctx, cancel := context.WithTimeout(ctx, leaseAttemptTimeout)
		defer cancel()
		reply, err := c.Do(ctx, args...)
		token = reply.Int
		return err
	})
	return token, err
}

// announceImporter lets a new connection see the overdue keys that a lease keeps, if there is one.
func (t *Target) announceImporter(call func(args ...string) error) error {
	if !t.importer.Load() {
		return nil
	}
	err := call("CLIENT", "IMPORT-SOURCE", "ON")
	if err != nil && strings.Contains(err.Error(), "until all nodes are upgraded") {
		return errors.New(err.Error()) // no refusal: a restarted node has yet to learn the cluster's protocol level
	}
	return err
}
