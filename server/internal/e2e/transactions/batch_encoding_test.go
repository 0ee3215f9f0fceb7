package transactions

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// The scripts of these tests compute a key, so each waits for the previous one, and they form batches.

// wantBatched pipelines a request, and checks the replies and that a batch has left.
func (bc *batchCluster) wantBatched(raw string, want func(call int) string) {
	bc.tb.Helper()
	const calls = 20
	bc.client.Send(strings.Repeat(raw, calls))
	for call := 1; call <= calls; call++ {
		if got := bc.client.Reply(); got != want(call) {
			bc.tb.Fatalf("call %d: got %.200q, want %.200q", call, got, want(call))
		}
	}
	nodetest.WaitFor(bc.tb, "a batch to be counted", func() bool { return bc.nodes[2].Count(stats.SentBatches) > 0 })
}

// A script may nest its reply far deeper than any command.
func TestBatchWithDeeplyNestedReply(t *testing.T) {
	eachBatchKind(t, func(_ *testing.T, bc *batchCluster, _ layout, key string) {
		const depth = 40
		source := fmt.Sprintf("local r = redis.call('INCR', KEYS[1]..'n') for i = 1, %d do r = {r} end return r", depth)
		bc.wantBatched(nodetest.Eval(source, "{from}", key), func(call int) string {
			return strings.Repeat("*1|", depth) + fmt.Sprintf(":%d|", call)
		})
	})
}

// Redis does not check the byte after the '\r' of a header, but the parser of batches does.
func TestBatchWithIrregularHeader(t *testing.T) {
	eachBatchKind(t, func(_ *testing.T, bc *batchCluster, _ layout, key string) {
		raw := nodetest.Eval("return redis.call('INCR', KEYS[1]..'n')", "{from}", key)
		bc.wantBatched(strings.Replace(raw, "\r\n", "\r\r", 1), func(call int) string { return fmt.Sprintf(":%d|", call) })
	})
}
