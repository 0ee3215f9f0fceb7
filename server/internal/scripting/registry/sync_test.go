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

// flakyCluster wraps a Cluster to intercept its calls.
type flakyCluster struct {
	Cluster
	ask func(ctx context.Context, to ring.NodeID, q *Request) (*Response, error)
}

func (s flakyCluster) Call(ctx context.Context, to ring.NodeID, q *Request) (*Response, error) {
	return s.ask(ctx, to, q)
}

var errBroken = errors.New("the connection broke")

// TestBrokenCall checks that a failed broadcast is retried before the client gets its reply.
func TestBrokenCall(t *testing.T) {
	s := newNodes(t, "a", "b")
	a, b := s.list["a"], s.list["b"]
	var calls atomic.Int32
	healthy := a.opt.Cluster
	a.opt.Cluster = flakyCluster{healthy, func(ctx context.Context, to ring.NodeID, q *Request) (*Response, error) {
		if (q.Functions != nil || q.Flushes > 0) && calls.Add(1)%2 == 1 {
			return nil, errBroken
		}
		return healthy.Call(ctx, to, q)
	}}
	if err := a.Change(&Change{Add: [][]byte{library("one", "f")}}); err != nil || names(b) != "one" {
		t.Errorf("b has %q after %v", names(b), err)
	}
	calls.Store(0)
	digest, _ := b.Load([]byte("return 1"))
	if a.Flush(); b.Script([]byte(digest)) != nil {
		t.Error("b has missed a flush")
	}
}

// TestAntiEntropy: in a mixed cluster, a node that has missed a change without losing its lease gets the libraries. It
// does not get a missed SCRIPT FLUSH, which would drop newer scripts.
func TestAntiEntropy(t *testing.T) {
	s := newNodes(t, "a", "b")
	s.useCatalog().mixed = true
	a, b := s.list["a"], s.list["b"]
	b.opt.Go = func(f func()) { f() }
	b.catchUp()
	s.down["b"] = true
	mustChange(t, a, adding("f"))
	s.down["a"], s.down["b"] = true, false
	a.flush(1)
	digest, _ := b.Load([]byte("return 1"))
	s.down["a"] = false
	if b.LeaseRenewed(math.MaxInt64); names(b) != "f" {
		t.Errorf("got the libraries %q", names(b))
	}
	if b.Script([]byte(digest)) == nil {
		t.Error("the script is gone")
	}
}

// TestLateStateOfOldCoordinator checks that a slow install of an old state does not overwrite a newer change.
func TestLateStateOfOldCoordinator(t *testing.T) {
	s := newNodes(t, "a")
	s.term = 2
	n := s.list["a"]
	slow := append(library("old", "g"), "for i = 1, 5e6 do end"...)
	installed := make(chan error, 1)
	go func() {
		n.legacyInstall(&State{Version: Version{1, 1}, Sources: [][]byte{slow}})
		installed <- nil
	}()
	for len(installed) == 0 && n.installing.TryLock() {
		n.installing.Unlock()
		runtime.Gosched()
	}
	if err := errors.Join(n.Change(&Change{Add: [][]byte{library("new", "f")}}), <-installed); err != nil || n.Function([]byte("f")) == nil {
		t.Errorf("it has %q after %v", names(n), err)
	}
}

// TestLostAnswer loses the coordinator's response. The error must not be CLUSTERDOWN, which implies that nothing
// changed.
func TestLostAnswer(t *testing.T) {
	s := newNodes(t, "a", "b")
	b := s.list["b"]
	ctx, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	healthy := b.opt.Cluster
	b.opt.Context, b.opt.Cluster = ctx, flakyCluster{healthy, func(ctx context.Context, to ring.NodeID, q *Request) (*Response, error) { //nolint:fatcontext // it is set once
		_, _ = healthy.Call(ctx, to, q)
		giveUp()
		return nil, errBroken
	}}
	err := b.Change(&Change{Add: [][]byte{library("one", "f")}})
	if names(s.list["a"]) != "one" || err == nil || !strings.Contains(err.Error(), "may or may not") {
		t.Errorf("the coordinator has %q after %v", names(s.list["a"]), err)
	}
}

// TestOversizedChange checks that such a change is rejected before it is compiled or sent.
func TestOversizedChange(t *testing.T) {
	s := newNodes(t, "a", "b")
	b := s.list["b"]
	b.opt.Cluster = flakyCluster{b.opt.Cluster, func(context.Context, ring.NodeID, *Request) (*Response, error) {
		return &Response{Changed: true, Refused: "it was sent"}, nil
	}}
	if err := b.Change(&Change{Add: [][]byte{long("x"), long("y"), long("z")}}); !errors.Is(err, errLibraries) {
		t.Errorf("got %v", err)
	}
}

// TestPartitionedCoordinator checks that a change that reaches no other node is not acknowledged.
func TestPartitionedCoordinator(t *testing.T) {
	s := newNodes(t, "a", "b", "c")
	a := s.list["a"]
	healthy := a.opt.Cluster
	a.opt.Timeout, a.opt.Cluster = time.Millisecond, flakyCluster{healthy, func(ctx context.Context, to ring.NodeID, q *Request) (*Response, error) {
		if q.Functions == nil {
			return healthy.Call(ctx, to, q)
		}
		s.Lock()
		defer s.Unlock()
		s.coordinator = "" // the coordinator has lost its lease
		return nil, errBroken
	}}
	if err := a.Change(&Change{Add: [][]byte{library("one", "f")}}); err == nil || err.Error() != errOutcomeUnknown.Error() {
		t.Errorf("got %v", err)
	}
}

// TestFunctionsBeforeScripts: a node that has started calls functions while it still copies scripts, which may take
// seconds.
func TestFunctionsBeforeScripts(t *testing.T) {
	s := newNodes(t, "a", "b")
	if err := s.list["a"].Change(&Change{Add: [][]byte{library("one", "f")}}); err != nil {
		t.Fatal(err)
	}
	b := s.start(t, "b")
	healthy, copying := b.opt.Cluster, make(chan struct{})
	b.opt.Cluster = flakyCluster{healthy, func(ctx context.Context, to ring.NodeID, q *Request) (*Response, error) {
		if q.Pages {
			close(copying)
			<-ctx.Done()
			return nil, errBroken
		}
		return healthy.Call(ctx, to, q)
	}}
	b.LeaseRenewed(math.MaxInt64)
	if <-copying; !b.ReadyFunctions(0) || names(b) != "one" {
		t.Errorf("it has %q, and is ready: %v", names(b), b.ReadyFunctions(0))
	}
}
