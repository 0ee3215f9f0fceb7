package scripts

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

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
