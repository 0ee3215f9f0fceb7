package scripts

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
)

// TestOneHugeScriptAtATime: a transaction asks for all its scripts at once. Compiling one takes up to a hundred times its length in memory, so they must take turns.
func TestOneHugeScriptAtATime(t *testing.T) {
	for _, bySum := range []bool{false, true} {
		n, since := newNodes(t, "a").list["a"], clock.Mono()
		var texts [][]byte
		for i := range 6 {
			text := fmt.Appendf(nil, "local a = %d %s", i, strings.Repeat("if a < 2 then a = a + 1 end ", 8000))
			if texts = append(texts, text); bySum {
				n.sources.put(sumOf(text), source{text: string(text)})
			}
		}
		stacks := make([]byte, 1<<20)
		for waits := true; waits; runtime.Gosched() {
			waits = false
			for _, text := range texts {
				if bySum && !n.ReadySum([]byte(sumOf(text)), since) || !bySum && !n.ReadySource(text, since) {
					waits = true
				}
			}
			if at := strings.Count(string(stacks[:runtime.Stack(stacks, true)]), "/script.Compile("); at > 1 {
				t.Fatalf("by sum %v: %d scripts are compiled at a time", bySum, at)
			}
		}
	}
}

// TestFirstSearchOutlastsTheLast: a transaction is ready when all its searches have ended, however long ago the first one did.
func TestFirstSearchOutlastsTheLast(t *testing.T) {
	n := newNodes(t, "a").list["a"]
	a, looks := &n.asked, 0
	n.opt.Go = func(func()) { looks++ }
	long := clock.Mono() - 3*searchLasts
	a.swept, a.ended, a.busy = long, long, 1
	a.list["first"], a.list["last"] = &search{began: Always, done: long}, &search{busy: true}
	if !n.ready("first", Always, nil) || n.ready("last", Always, nil) {
		t.Error("while the last search goes on, the first one does not count")
	}
	a.ended, a.busy = clock.Mono(), 0
	*a.list["last"] = search{began: Always, done: a.ended}
	if !n.ready("first", Always, nil) || !n.ready("last", Always, nil) || looks > 0 {
		t.Errorf("the transaction is not ready, and %d searches began again", looks)
	}
	a.ended = long
	if n.ready("first", Always, nil) || len(a.list) != 1 {
		t.Errorf("%d searches are kept long after the last one", len(a.list))
	}
}

// TestSearchesAreBounded: a client may ask for new sums all the time.
func TestSearchesAreBounded(t *testing.T) {
	n := newNodes(t, "a").list["a"]
	a := &n.asked
	n.opt.Go = func(func()) {}
	a.ended, a.swept = clock.Mono(), clock.Mono()+time.Hour
	for i := range maxKept {
		a.list[strconv.Itoa(i)] = &search{began: Always, done: a.ended - time.Duration(i%2)*2*searchLasts}
	}
	a.busy = 1
	if !n.ready("new", 0, nil) || len(a.list) > maxKept {
		t.Errorf("%d searches are kept", len(a.list))
	}
	a.swept = clock.Mono() - time.Hour
	if n.ready("new", 0, nil) || len(a.list) > maxKept/2+1 {
		t.Errorf("old searches make no room: %d are kept", len(a.list))
	}
}
