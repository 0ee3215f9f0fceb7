package registry

import (
	"fmt"
	"reflect"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/scripting/engine"
)

// TestOneHugeScriptAtATime checks that huge scripts are compiled one at a time, since each needs up to 100 times its
// size.
func TestOneHugeScriptAtATime(t *testing.T) {
	testenv.SkipUnderRace(t, "it spends its time in the Lua compiler")
	testenv.CheckOnly(t, "it takes a second or so")
	for _, byDigest := range []bool{false, true} {
		n, since := newNodes(t, "a").list["a"], clock.Mono()
		var texts [][]byte
		for i := range testenv.Iterations(6, 3) {
			text := fmt.Appendf(nil, "local a = %d %s", i, strings.Repeat("if a < 2 then a = a + 1 end ", 8000))
			if texts = append(texts, text); byDigest {
				n.sources.put(digestOf(text), source{text: string(text)})
			}
		}
		compile := runtime.FuncForPC(reflect.ValueOf(engine.Compile).Pointer()).Name() + "("
		stacks := make([]byte, 1<<20)
		for waits := true; waits; runtime.Gosched() {
			waits = false
			for _, text := range texts {
				if byDigest && !n.ReadyDigest([]byte(digestOf(text)), since) || !byDigest && !n.ReadySource(text, since) {
					waits = true
				}
			}
			if at := strings.Count(string(stacks[:runtime.Stack(stacks, true)]), compile); at > 1 {
				t.Fatalf("by sum %v: %d scripts are compiled at a time", byDigest, at)
			}
		}
	}
}

// TestFirstLookupOutlastsTheLast checks that a transaction's first lookup is remembered until its last has ended.
func TestFirstLookupOutlastsTheLast(t *testing.T) {
	n := newNodes(t, "a").list["a"]
	a, started := &n.lookups, 0
	n.opt.Go = func(func()) { started++ }
	long := clock.Mono() - 3*lookupRetention
	a.ended, a.busy = long, 1
	a.list["first"], a.list["last"] = &lookup{began: AnyRecent}, &lookup{busy: true}
	if !n.ready("first", AnyRecent, true, nil) || n.ready("last", AnyRecent, true, nil) {
		t.Error("while the last lookup goes on, the first one does not count")
	}
	a.ended, a.busy = clock.Mono(), 0
	*a.list["last"] = lookup{began: AnyRecent}
	if !n.ready("first", AnyRecent, true, nil) || !n.ready("last", AnyRecent, true, nil) || started > 0 {
		t.Errorf("the transaction is not ready, and %d lookups began again", started)
	}
	a.ended = long
	if n.ready("first", AnyRecent, true, nil) || len(a.list) != 1 {
		t.Errorf("%d lookups are kept long after the last one", len(a.list))
	}
}

// TestLookupsAreBounded checks the limits on lookups. At the limit, a remote lookup must wait rather than be skipped.
func TestLookupsAreBounded(t *testing.T) {
	n := newNodes(t, "a").list["a"]
	a := &n.lookups
	n.opt.Go = func(func()) {}
	a.ended = clock.Mono()
	for i := range maxKept {
		a.list[strconv.Itoa(i)] = &lookup{began: AnyRecent}
	}
	a.busy = 1
	if n.ready("new", 0, true, nil) || len(a.list) > maxKept || a.busy != 2 {
		t.Errorf("%d lookups are kept, and %d run", len(a.list), a.busy)
	}
	a.busy = maxLookups
	if n.ready("unknown", 0, true, nil) || !n.ready("long", 0, false, nil) || a.busy != maxLookups {
		t.Errorf("a lookup does not wait at the limit, or a compilation does; %d lookups run", a.busy)
	}
}

// TestUnknownDigestsCostOneLookup checks that a transaction with many unknown digests does not starve other requests,
// and finds its existing scripts even if they need several responses.
func TestUnknownDigestsCostOneLookup(t *testing.T) {
	s := newNodes(t, "a", "b")
	a, b, since := s.list["a"], s.list["b"], clock.Mono()
	var pending []func()
	a.opt.Go = func(f func()) { pending = append(pending, f) }
	var exist, digests [][]byte
	for i, padding := range []int{0, pageBytes/2 + 1, pageBytes/2 + 1} {
		text := fmt.Appendf(nil, "return %d%s", i, strings.Repeat(" ", padding))
		b.Learn(text)
		exist = append(exist, []byte(digestOf(text)))
	}
	for i := range 2 * maxLookups {
		digests = append(digests, fmt.Appendf(nil, "%040d", i))
	}
	digests = append(digests, exist[1:]...)
	if a.ReadyDigests(digests, 0) || a.ReadyDigest(exist[0], 0) || len(pending) != 2 {
		t.Fatalf("two requests have started %d lookups", len(pending))
	}
	for _, search := range pending {
		search()
	}
	if !a.ReadyDigests(digests, since) || !a.ReadyDigest(exist[0], since) {
		t.Error("a request still waits after its lookup")
	}
	for i, digest := range exist {
		if a.Script(digest) == nil {
			t.Errorf("script %d was not found", i)
		}
	}
}
