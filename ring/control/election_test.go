package control

import (
	"errors"
	"io"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// TestElectionTurns checks that the first two turns make up exactly a quorum, for any number of voters.
func TestElectionTurns(t *testing.T) {
	for voters := 2; voters <= controller.MaxVoters; voters++ {
		turns := make([]int, controller.MaxVoters)
		for place := range voters - 1 {
			turns[turnOf(place, voters)]++
		}
		if first, quorum := turns[0], voters/2+1; first+1 != quorum && first < voters-1 {
			t.Errorf("%d of %d voters look first, and %d are a quorum", first, voters, quorum)
		}
		for turn, n := range turns[1:] {
			if n > 1 {
				t.Errorf("of %d voters %d look at turn %d", voters, n, turn+1)
			}
		}
	}
}

// TestElectionsAreFast checks that a dead leader is replaced soon after the heartbeat timeout. Raft's random timers
// would take twice as long.
func TestElectionsAreFast(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		var took []time.Duration
		for range 5 {
			old := leading(nodes...)
			rest := without(nodes, old)
			old.kill()
			took = append(took, wait(t, "a new leader", func() bool { return leading(rest...) != nil }))
			if err := old.start(); err != nil {
				t.Fatal(err)
			}
			ready(t, old)
			settled(t, nodes...)
		}
		slices.Sort(took)
		t.Logf("elections took %v", took)
		if median := took[len(took)/2]; median > testTimeout*2/5 {
			t.Errorf("the median of elections' times is %v", median)
		}
	})
}

// causer wraps an error as the decoder of Raft's replies does.
type causer struct{ error }

func (c causer) Cause() error { return c.error }

// TestVotesOverLiveConnections checks that a call is retried once per stale pooled connection, and on no other error.
func TestVotesOverLiveConnections(t *testing.T) {
	refused := errors.New("refused")
	for _, c := range []struct {
		errs  []error
		calls int
		want  error
	}{
		{[]error{nil}, 1, nil},
		{[]error{refused, nil}, 1, refused},
		{[]error{io.EOF, causer{syscall.ECONNRESET}, nil}, 3, nil},
		{[]error{syscall.EPIPE, refused}, 2, refused},
		{[]error{causer{refused}, nil}, 1, causer{refused}},
		{slices.Repeat([]error{io.EOF}, 10), raftPool + 1, io.EOF},
	} {
		calls := 0
		got := retryOnStaleConn(func() error { calls++; return c.errs[calls-1] })
		if calls != c.calls || got != c.want {
			t.Errorf("%v: %d calls, %v", c.errs, calls, got)
		}
	}
}
