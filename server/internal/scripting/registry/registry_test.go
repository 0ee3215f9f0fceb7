package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/scripting/engine"
)

// testCluster is a set of registries that exchange JSON-encoded requests.
type testCluster struct {
	sync.Mutex
	list        map[ring.NodeID]*Registry
	down        map[ring.NodeID]bool
	coordinator ring.NodeID
	term        uint64
	woken       chan struct{}
}

// clusterView implements Cluster for one node of a testCluster.
type clusterView struct {
	*testCluster
	self ring.NodeID
}

func (s clusterView) Others() (ids []ring.NodeID) {
	s.Lock()
	defer s.Unlock()
	for id := range s.list {
		if id != s.self && !s.down[id] {
			ids = append(ids, id)
		}
	}
	return ids
}

func (s clusterView) Coordinator() (ring.NodeID, uint64) {
	s.Lock()
	defer s.Unlock()
	return s.coordinator, s.term
}

func (s clusterView) Call(ctx context.Context, to ring.NodeID, q *Request) (*Response, error) {
	s.Lock()
	n := s.list[to]
	if s.down[to] || s.down[s.self] {
		n = nil
	}
	s.Unlock()
	if n == nil {
		return nil, errors.New("no answer")
	}
	var sent Request
	body, _ := json.Marshal(q)
	if err := json.Unmarshal(body, &sent); err != nil {
		return nil, err
	}
	return n.Handle(ctx, &sent)
}

func newNodes(t *testing.T, ids ...ring.NodeID) *testCluster {
	t.Helper()
	s := &testCluster{list: map[ring.NodeID]*Registry{}, down: map[ring.NodeID]bool{}, coordinator: ids[0], term: 1, woken: make(chan struct{}, 1)}
	for _, id := range ids {
		s.start(t, id)
	}
	return s
}

func (s *testCluster) start(t *testing.T, id ring.NodeID) *Registry {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	n := New(Options{Self: id, Cluster: clusterView{s, id}, Context: ctx, Go: work.Go, Timeout: time.Minute, Wake: func() {
		select {
		case s.woken <- struct{}{}:
		default:
		}
	}})
	t.Cleanup(func() { cancel(); work.Wait() })
	s.Lock()
	defer s.Unlock()
	s.list[id] = n
	return n
}

// await waits for a condition, rechecking it whenever a node calls Wake.
func (s *testCluster) await(t *testing.T, what string, is func() bool) {
	t.Helper()
	for late := time.After(time.Minute); !is(); {
		select {
		case <-s.woken:
		case <-late:
			t.Fatalf("%s: it did not happen", what)
		}
	}
}

func library(name string, functions ...string) []byte {
	source := "#!lua name=" + name + "\n"
	for _, fn := range functions {
		source += fmt.Sprintf("redis.register_function('%s', function() return 1 end)\n", fn)
	}
	return []byte(source)
}

// long returns a library of nearly the maximum size.
func long(name string) []byte {
	return append(library(name, name), "--"+strings.Repeat("x", engine.MaxSource*9/10)...)
}

// names returns the names of a node's libraries.
func names(n *Registry) string {
	var list []string
	for _, l := range n.functions.Load().Libraries {
		list = append(list, l.Name)
	}
	return strings.Join(list, " ")
}

// TestScriptsAreEverywhere checks that a loaded script reaches all nodes, including a restarted one.
func TestScriptsAreEverywhere(t *testing.T) {
	s := newNodes(t, "a", "b", "c")
	digest, err := s.list["a"].Load([]byte("return 1"))
	if err != nil {
		t.Fatal(err)
	}
	upper := []byte(strings.ToUpper(digest))
	for id, n := range s.list {
		if n.Script([]byte(digest)) == nil || n.Script(upper) == nil {
			t.Errorf("%s does not know it", id)
		}
	}
	n := s.start(t, "b")
	if n.Script([]byte(digest)) != nil {
		t.Fatal("a new node knows it already")
	}
	if n.ReadyDigest([]byte(digest), 0) {
		t.Error("the new node has not asked the others")
	}
	s.await(t, "finding the script", func() bool { return n.ReadyDigest([]byte(digest), AnyRecent) })
	if n.Script([]byte(digest)) == nil {
		t.Error("the new node has not found it")
	}
	// EVAL stores the script on one node only.
	only, _ := s.list["c"].Compile([]byte("return 2"))
	if got := s.list["a"].Exist([][]byte{[]byte(only.SHA), []byte(digest), []byte("x"), []byte(strings.Repeat("0", 40))}); fmt.Sprint(got) != "[true true false false]" {
		t.Errorf("EXISTS says %v", got)
	}
	if s.start(t, "c"); !s.list["c"].Sync(context.Background()) || s.list["c"].Script([]byte(only.SHA)) == nil {
		t.Error("a node that starts does not copy what the others have")
	}
	s.down["b"] = true
	s.list["a"].Flush()
	s.down["b"] = false
	if s.list["c"].Script([]byte(digest)) != nil {
		t.Error("it is there after FLUSH")
	}
	if !s.list["b"].Sync(context.Background()) || s.list["b"].Script([]byte(digest)) != nil {
		t.Error("a node that has missed FLUSH still has it")
	}
}

// TestFunctionsAreEverywhere changes libraries through several nodes concurrently, and after a failover.
func TestFunctionsAreEverywhere(t *testing.T) { inBothProtocols(t, testFunctionsAreEverywhere) }

func testFunctionsAreEverywhere(t *testing.T, s *testCluster) {
	won := make(chan string, 3)
	var all sync.WaitGroup
	for id, n := range s.list {
		all.Go(func() {
			if err := n.Change(&Change{Load: true, Add: [][]byte{library("one", "f_"+string(id))}}); err == nil {
				won <- string(id)
			} else if err.Error() != "ERR Library 'one' already exists" {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if len(won) != 1 {
		t.Fatalf("%d nodes have loaded the same library", len(won))
	}
	winner := <-won
	for id, n := range s.list {
		if n.Function([]byte("f_"+winner)) == nil {
			t.Errorf("%s lacks the function", id)
		}
	}
	for _, c := range []struct {
		change Change
		err    string
	}{
		{Change{Load: true, Add: [][]byte{library("two", "f_"+winner)}}, "ERR Function f_" + winner + " already exists"},
		{Change{Add: [][]byte{library("two", "g"), library("one", "h")}}, "ERR Library one already exists"},
		{Change{Remove: "three"}, "ERR Library not found"},
		{Change{Add: [][]byte{long("x"), long("y"), long("z")}}, errLibraries.Error()},
		{Change{Add: [][]byte{library("two", "g"), library("one", "h")}, Replace: true}, ""},
	} {
		if err := s.list["b"].Change(&c.change); fmt.Sprint(err) != c.err && (err != nil || c.err != "") {
			t.Errorf("got %v, want %s", err, c.err)
		}
	}
	// The coordinator fails, and its successor has missed a change.
	s.down["c"] = true
	if err := s.list["b"].Change(&Change{Remove: "one"}); err != nil {
		t.Fatal(err)
	}
	s.Lock()
	s.down["c"], s.down["a"], s.coordinator, s.term = false, true, "c", 2
	s.Unlock()
	if err := s.list["b"].Change(&Change{Add: [][]byte{library("four", "i")}}); err != nil {
		t.Fatal(err)
	}
	for _, id := range []ring.NodeID{"b", "c"} {
		if got := names(s.list[id]); got != "four two" {
			t.Errorf("%s has %s", id, got)
		}
	}
	s.Lock()
	s.down["a"] = false
	s.Unlock()
	if got := s.list["a"].Newest(); len(got.Libraries) != 2 || got.Count() != 2 {
		t.Errorf("the old coordinator has %s", names(s.list["a"]))
	}
	if err := s.list["a"].Change(&Change{Flush: true}); err != nil || names(s.list["c"]) != "" {
		t.Errorf("after FLUSH there are %s, %v", names(s.list["c"]), err)
	}
}

// TestLostLease: a node that has had no lease for a while asks the others before it calls functions.
func TestLostLease(t *testing.T) {
	s := newNodes(t, "a", "b")
	n := s.list["b"]
	if n.ReadyFunctions(0) {
		t.Error("it has just started, and has asked nobody")
	}
	n.LeaseRenewed(math.MaxInt64)
	s.await(t, "the first sync", func() bool { return n.ReadyFunctions(0) && n.CaughtUp() })
	s.down["b"] = true
	if err := s.list["a"].Change(&Change{Add: [][]byte{library("one", "f")}}); err != nil {
		t.Fatal(err)
	}
	s.Lock()
	s.down["b"] = false
	s.Unlock()
	lost := time.Duration(n.legacy.synced.Load()) + 1
	s.await(t, "the next sync", func() bool { return n.ReadyFunctions(lost) })
	if n.Function([]byte("f")) == nil {
		t.Error("it has missed a change")
	}
}

// FuzzHandle sends arbitrary requests from a peer.
func FuzzHandle(f *testing.F) {
	for _, q := range []Request{
		{Put: []byte("return 1")},
		{Want: []string{"e0e1f9fabfc9d4800c877a703b823ac0578ff8db", ""}},
		{Pages: true, After: "e"},
		{Flushes: 7},
		{Functions: &State{Version: Version{1, 2}, Sources: [][]byte{library("a", "b")}}},
		{Newer: &Version{}},
		{Change: &Change{Add: [][]byte{library("a", "b")}, Retry: true}},
		{Change: &Change{Remove: "a"}},
	} {
		body, _ := json.Marshal(q)
		f.Add(body)
	}
	n := New(Options{Self: "a"})
	f.Fuzz(func(t *testing.T, body []byte) {
		var q Request
		if json.Unmarshal(body, &q) != nil {
			return
		}
		a, err := n.Handle(context.Background(), &q)
		if err == nil && a == nil {
			t.Error("neither an answer nor an error")
		}
	})
}

// TestCaughtUp checks that a restarted node reports CaughtUp only once it has the cluster's functions.
func TestCaughtUp(t *testing.T) {
	s := newNodes(t, "a", "b")
	if err := s.list["a"].Change(&Change{Add: [][]byte{library("one", "f")}}); err != nil {
		t.Fatal(err)
	}
	b := s.start(t, "b")
	if b.CaughtUp() {
		t.Error("it has caught up before it has asked")
	}
	b.LeaseRenewed(math.MaxInt64)
	if s.await(t, "catching up", b.CaughtUp); names(b) != "one" {
		t.Errorf("it has %q", names(b))
	}
}
