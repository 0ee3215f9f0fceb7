package registry

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/storage/overhead"
)

// TestEvalDoesNotCrowdOutLoad checks that many distinct EVAL scripts neither evict loaded scripts nor block SCRIPT
// LOAD.
func TestEvalDoesNotCrowdOutLoad(t *testing.T) {
	testenv.SkipUnderRace(t, "it spends its time in the Lua compiler")
	testenv.CheckOnly(t, "it takes a second or so")
	n := New(Options{})
	first, err := n.Load([]byte("return 'first'"))
	if err != nil {
		t.Fatal(err)
	}
	padding := strings.Repeat(" ", 1<<20)
	for i := range 2 * n.sources.evictableBytes() / len(padding) {
		text := fmt.Sprintf("return %d%s", i, padding)
		n.sources.put(digestOf([]byte(text)), source{text: text})
	}
	second, err := n.Load([]byte("return 'second'"))
	if err != nil {
		t.Fatalf("SCRIPT LOAD failed: %v", err)
	}
	if known := n.Exist([][]byte{[]byte(first), []byte(second)}); !known[0] || !known[1] {
		t.Errorf("loaded scripts are known: %v", known)
	}
	if n.sources.bytes > n.sources.evictableBytes()+2*sourceOverhead+64 {
		t.Errorf("the scripts take %d bytes", n.sources.bytes)
	}
}

// TestFlushAfterStart checks that SCRIPT FLUSH works on a restarted node that has missed earlier flushes.
func TestFlushAfterStart(t *testing.T) {
	s := newNodes(t, "a", "b")
	for range 3 {
		s.list["a"].Flush()
	}
	digest, err := s.list["a"].Load([]byte("return 1"))
	if err != nil {
		t.Fatal(err)
	}
	s.start(t, "b").Flush()
	for id, n := range s.list {
		if n.Exist([][]byte{[]byte(digest)})[0] {
			t.Errorf("%s still has the script", id)
		}
	}
}

// TestKillEach kills two scripts, the second one while the first has not ended yet.
func TestKillEach(t *testing.T) {
	n := New(Options{})
	first, second := n.Begin(false, nil), n.Begin(false, nil)
	defer n.End(first)
	defer n.End(second)
	for range 2 {
		if err := n.Kill(KindScript); err != nil {
			t.Fatal(err)
		}
	}
	if first.Killed() == nil || second.Killed() == nil {
		t.Error("one of them goes on")
	}
}

// TestHotScriptStays: scripts of EVAL are evicted by their last use, however they are called.
func TestHotScriptStays(t *testing.T) {
	n := New(Options{})
	byDigest, byText, forwarded, cold := []byte("return 1"), []byte("return 2"), []byte("return 3"), []byte("return 4")
	for _, text := range [][]byte{byDigest, byText, cold} {
		if _, err := n.Compile(text); err != nil {
			t.Fatal(err)
		}
	}
	n.Learn(forwarded)
	padding := strings.Repeat(" ", 1<<20)
	for i := range n.sources.evictableBytes()/len(padding) + 1 {
		n.sources.put(fmt.Sprint(i), source{text: padding})
		for _, text := range [][]byte{byDigest, byText, forwarded} {
			if _, known := n.Source([]byte(digestOf(text))); !known {
				t.Fatalf("%q is evicted after %d other scripts", text, i+1)
			}
		}
		n.Script([]byte(digestOf(byDigest)))
		n.Compile(byText)
		n.Learn(forwarded)
	}
	if _, known := n.Source([]byte(digestOf(cold))); known {
		t.Error("the unused script is still there")
	}
}

// TestScriptsStayWithinTheirShare: EVAL scripts replace each other, while SCRIPT LOAD fails once memory is lacking.
func TestScriptsStayWithinTheirShare(t *testing.T) {
	const limit = 16 << 20
	meter := overhead.New(noKeys{})
	meter.SetLimits(limit, limit)
	account := meter.Account(overhead.Scripts)
	n := New(Options{Account: account})
	script := func(i int) []byte { return fmt.Appendf(nil, "return %d%s", i, strings.Repeat(" ", 100<<10)) }
	for i := range 100 {
		if _, err := n.Compile(script(i)); err != nil {
			t.Fatal(err)
		}
	}
	if got, most := account.Bytes(), int64(account.CacheBytes())*5/4; got < most/2 || got > most {
		t.Errorf("EVAL scripts take %d bytes, want nearly %d", got, most)
	}
	loaded := 0
	for ; loaded < 200; loaded++ {
		n.Learn(script(loaded)) // an earlier EVAL must not exempt a script from the limit
		if _, err := n.Load(script(loaded)); err != nil {
			break
		}
	}
	if _, known := n.Source([]byte(digestOf(script(0)))); !known || loaded < 50 || meter.Total() > limit {
		t.Errorf("%d loaded scripts take %d bytes; the first is known: %t", loaded, meter.Total(), known)
	}
	if n.Flush(); account.Bytes() != 0 {
		t.Errorf("%d bytes are left after a flush", account.Bytes())
	}
	if err := n.Change(&Change{Load: true, Add: [][]byte{[]byte("#!lua name=l\nredis.register_function('f', function() end)")}}); err != nil || account.Bytes() == 0 {
		t.Errorf("a library takes %d bytes: %v", account.Bytes(), err)
	}
	if err := n.Change(&Change{Flush: true}); err != nil || account.Bytes() != 0 {
		t.Errorf("%d bytes are left without libraries: %v", account.Bytes(), err)
	}
}

type noKeys struct{}

func (noKeys) ApproxKeyBytes() int64 { return 0 }
func (noKeys) Footprint() int64      { return 0 }

// TestLoadedScriptRunsOnFullNode: a node that cannot keep a script of SCRIPT LOAD for good still serves EVALSHA.
func TestLoadedScriptRunsOnFullNode(t *testing.T) {
	s := newNodes(t, "a", "b")
	full := s.list["b"]
	full.sources.memory.Add(math.MaxInt32) // half of the default limit
	digest, err := s.list["a"].Load([]byte("return 1"))
	if err != nil {
		t.Fatal(err)
	}
	if full.Script([]byte(digest)) == nil {
		t.Error("the node lacks the script after SCRIPT LOAD")
	}
	full.sources.Lock()
	for full.sources.lru.Len() > 0 {
		full.sources.evict(full.sources.lru.Front())
	}
	full.sources.Unlock()
	if !full.Exist([][]byte{[]byte(digest)})[0] {
		t.Error("the node cannot fetch the script")
	}
	if _, err := full.Load([]byte("return 2")); err == nil {
		t.Error("the node is not full")
	}
}
