package transfer

import (
	"context"
	"runtime/debug"

	"github.com/ringcache/ringcache/internal/spill"
)

const (
	// Without the permit, all sources together hold sharedBytes, but each may hold at least minShareBytes.
	sharedBytes   = 16 << 20
	minShareBytes = 1 << 20

	// collectBytes is the size from which a value is freed before the next one is read. The garbage collector would let
	// several of them pile up.
	collectBytes = 32 << 20
)

// Permit bounds the memory of concurrent sources: only one of them at a time may hold more than its share. Each source
// has its own Permit, which is not safe for concurrent use. A nil Permit sets no limit.
type Permit struct {
	// Buffer holds the source's current value if that is large. Release empties it.
	Buffer spill.Buffer

	token        chan struct{} // of all sources
	share, bytes int64
}

// NewPermits returns the permits of n sources.
func NewPermits(n int) []*Permit {
	token, permits := make(chan struct{}, 1), make([]*Permit, n)
	for i := range permits {
		permits[i] = &Permit{token: token, share: max(sharedBytes/int64(n), minShareBytes)}
	}
	return permits
}

// Reserve accounts for more bytes. If they exceed the source's share, it waits until no other source exceeds its own.
func (p *Permit) Reserve(ctx context.Context, bytes int64) error {
	if p == nil {
		return nil
	}
	if !p.Held() && p.bytes+bytes > p.share {
		select {
		case p.token <- struct{}{}:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	p.bytes += bytes
	return nil
}

// Held reports whether other sources may have to wait for Release.
func (p *Permit) Held() bool { return p != nil && p.bytes > p.share }

// Release gives up all reserved bytes. The caller must keep no reference to them.
func (p *Permit) Release() {
	if p == nil {
		return
	}
	if p.Buffer.Reset(); p.Held() {
		p.Buffer.B = nil
		FreeIfLarge(p.bytes)
		<-p.token
	}
	p.bytes = 0
}

// FreeIfLarge releases the memory of unused values, before or after one of that many bytes.
func FreeIfLarge(bytes int64) {
	if bytes > collectBytes {
		debug.FreeOSMemory()
	}
}
