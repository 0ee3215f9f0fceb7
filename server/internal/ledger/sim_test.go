package ledger

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// upload is a client that sends requests in pieces, and asks for each piece while it holds the earlier ones.
type upload struct {
	*client
	requests, pieces, piece, held int
}

// step advances u, and reports whether it has finished all its requests.
func (u *upload) step(random *rand.Rand) (done bool) {
	switch {
	case u.Queued() && !u.woken:
	case u.pieces == 0:
		u.Set(Usage{})
		if u.requests == 0 {
			return true
		}
		u.requests--
		u.pieces, u.piece, u.held = 1+random.IntN(8), Unit<<random.IntN(8), 0 // up to 32 MB
	case u.Queued() && random.IntN(50) == 0: // it disconnects
		u.Release()
		return true
	default:
		need := Growing
		if u.held == 0 {
			need = 0
		}
		if u.woken = false; u.Acquire(u.piece, need) {
			u.pieces, u.held = u.pieces-1, u.held+u.piece
			u.Set(Usage{Requests: u.held, Size: u.held})
		}
	}
	return false
}

// TestUploadsFinish checks that clients which hold memory while they wait for more neither deadlock nor exceed the
// free memory, that none is evicted, and that nothing stays charged.
func TestUploadsFinish(t *testing.T) {
	first := testenv.Seed(t)
	for seed := first; seed != first+uint64(testenv.Iterations(500, 20)); seed++ {
		f, random := newFixture(t), rand.New(rand.NewPCG(seed, 0))
		var uploads []*upload
		for range 1 + random.IntN(100) {
			uploads = append(uploads, &upload{client: f.client(), requests: 1 + random.IntN(3)})
		}
		for end := f.now + time.Hour; len(uploads) > 0; {
			at := random.IntN(len(uploads))
			if uploads[at].step(random) {
				uploads = append(uploads[:at], uploads[at+1:]...)
			}
			if random.IntN(4*len(uploads)+1) == 0 {
				f.pass(0)
				f.endCollection()
			}
			if s := f.Stats(); f.committed() > s.Spare+2*publishBytes || s.Evictions > 0 || f.now > end {
				t.Fatalf("seed %d: %d clients are left: %+v", seed, len(uploads), s)
			}
		}
		if f.pass(0); f.committed() != 0 || f.Tight() || len(f.mu.holders) > 0 || f.overdrawn.Load() != 0 {
			t.Fatalf("seed %d: %+v", seed, f.Stats())
		}
	}
}
