package registry

import (
	"context"
	"errors"
	"math"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// shaky is a cluster in which all nodes have their leases, but calls may fail.
type shaky struct {
	Cluster
	ask func(ctx context.Context, to ring.NodeID, q *Question) (*Answer, error)
}

func (s shaky) Ask(ctx context.Context, to ring.NodeID, q *Question) (*Answer, error) {
	return s.ask(ctx, to, q)
}

var errBroken = errors.New("the connection broke")

// TestBrokenCall: a node whose connection breaks once has a change all the same when the client is answered.
func TestBrokenCall(t *testing.T) {
	s := newNodes(t, "a", "b")
	a, b := s.list["a"], s.list["b"]
	var calls atomic.Int32
	sound := a.opt.Cluster
	a.opt.Cluster = shaky{sound, func(ctx context.Context, to ring.NodeID, q *Question) (*Answer, error) {
		if (q.Functions != nil || q.Flushes > 0) && calls.Add(1)%2 == 1 {
			return nil, errBroken
		}
		return sound.Ask(ctx, to, q)
	}}
	if err := a.Change(&Change{Add: [][]byte{library("one", "f")}}); err != nil || names(b) != "one" {
		t.Errorf("b has %q after %v", names(b), err)
	}
	calls.Store(0)
	sum, _ := b.Load([]byte("return 1"))
	if a.Flush(); b.Script([]byte(sum)) != nil {
		t.Error("b has missed a flush")
	}
}

// TestMissedWithALease: a node that keeps its lease misses a change, since the home cannot reach it, or does not know it yet. It must not call old functions for ever.
func TestMissedWithALease(t *testing.T) {
	s := newNodes(t, "a", "b")
	a, b := s.list["a"], s.list["b"]
	b.Leased(math.MaxInt64)
	s.await(t, "catching up", b.CaughtUp)
	s.down["b"] = true
	if err := a.Change(&Change{Add: [][]byte{library("one", "f")}}); err != nil {
		t.Fatal(err)
	}
	s.down["b"] = false
	b.compared.Add(-int64(compareEvery + time.Second)) // time passes
	b.Leased(math.MaxInt64)
	s.await(t, "finding it out", func() bool { return names(b) == "one" })
}

// TestLateStateOfOldHome: the new home makes a change while it still compiles what the old one has sent. That must not take the place of the change.
func TestLateStateOfOldHome(t *testing.T) {
	s := newNodes(t, "a")
	s.term = 2
	n := s.list["a"]
	slow := append(library("old", "g"), "for i = 1, 5e6 do end"...)
	installed := make(chan error, 1)
	go func() { installed <- n.install(t.Context(), &State{Version: Version{1, 1}, Sources: [][]byte{slow}}) }()
	for len(installed) == 0 && n.installing.TryLock() {
		n.installing.Unlock()
		runtime.Gosched()
	}
	if err := errors.Join(n.Change(&Change{Add: [][]byte{library("new", "f")}}), <-installed); err != nil || n.Function([]byte("f")) == nil {
		t.Errorf("it has %q after %v", names(n), err)
	}
}

// TestLostAnswer: the home makes a change, but its answer never comes. CLUSTERDOWN would say that nothing was done.
func TestLostAnswer(t *testing.T) {
	s := newNodes(t, "a", "b")
	b := s.list["b"]
	ctx, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	sound := b.opt.Cluster
	b.opt.Context, b.opt.Cluster = ctx, shaky{sound, func(ctx context.Context, to ring.NodeID, q *Question) (*Answer, error) { //nolint:fatcontext // it is set once
		_, _ = sound.Ask(ctx, to, q)
		giveUp()
		return nil, errBroken
	}}
	err := b.Change(&Change{Add: [][]byte{library("one", "f")}})
	if names(s.list["a"]) != "one" || err == nil || !strings.Contains(err.Error(), "may or may not") {
		t.Errorf("the home has %q after %v", names(s.list["a"]), err)
	}
}

// TestTooMuchAtOnce: a change that is too long is refused before it is compiled, or sent to a home that could not read it.
func TestTooMuchAtOnce(t *testing.T) {
	s := newNodes(t, "a", "b")
	b := s.list["b"]
	b.opt.Cluster = shaky{b.opt.Cluster, func(context.Context, ring.NodeID, *Question) (*Answer, error) {
		return &Answer{Changed: true, Refused: "it was sent"}, nil
	}}
	if err := b.Change(&Change{Add: [][]byte{long("x"), long("y"), long("z")}}); !errors.Is(err, errLibraries) {
		t.Errorf("got %v", err)
	}
}

// TestHomeIsCutOff: the home has its lease when it makes a change, but reaches nobody. The next home will not know the change, so it must not be acknowledged.
func TestHomeIsCutOff(t *testing.T) {
	s := newNodes(t, "a", "b", "c")
	a := s.list["a"]
	sound := a.opt.Cluster
	a.opt.Patience, a.opt.Cluster = time.Millisecond, shaky{sound, func(ctx context.Context, to ring.NodeID, q *Question) (*Answer, error) {
		if q.Functions == nil {
			return sound.Ask(ctx, to, q)
		}
		s.Lock()
		defer s.Unlock()
		s.home = "" // as it looks to a home without a lease
		return nil, errBroken
	}}
	if err := a.Change(&Change{Add: [][]byte{library("one", "f")}}); !errors.Is(err, errNoAnswer) {
		t.Errorf("got %v", err)
	}
}

// TestLateFlush: a node that was cut off has flushed its scripts. Comparing states does not remove what others have loaded since.
func TestLateFlush(t *testing.T) {
	s := newNodes(t, "a", "b")
	a, b := s.list["a"], s.list["b"]
	b.flush(1)
	s.down["b"] = true
	sum, _ := a.Load([]byte("return 1"))
	s.down["b"] = false
	a.opt.Go = func(f func()) { f() }
	a.compared.Store(-int64(compareEvery))
	if a.compare(); a.Script([]byte(sum)) == nil {
		t.Error("the script is gone")
	}
}

// TestFunctionsBeforeScripts: a node that has started calls functions while it still copies scripts, which may take seconds.
func TestFunctionsBeforeScripts(t *testing.T) {
	s := newNodes(t, "a", "b")
	if err := s.list["a"].Change(&Change{Add: [][]byte{library("one", "f")}}); err != nil {
		t.Fatal(err)
	}
	b := s.start(t, "b")
	sound, copying := b.opt.Cluster, make(chan struct{})
	b.opt.Cluster = shaky{sound, func(ctx context.Context, to ring.NodeID, q *Question) (*Answer, error) {
		if q.Pages {
			close(copying)
			<-ctx.Done()
			return nil, errBroken
		}
		return sound.Ask(ctx, to, q)
	}}
	b.ReadyFunctions(0)
	if <-copying; !b.ReadyFunctions(0) || names(b) != "one" {
		t.Errorf("it has %q, and is ready: %v", names(b), b.ReadyFunctions(0))
	}
}
