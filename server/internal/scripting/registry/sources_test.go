package registry

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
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
	for i := range 2 * maxSourceBytes / len(padding) {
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
	if n.sources.bytes > maxSourceBytes {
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
	for i := range maxSourceBytes/len(padding) + 1 {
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
