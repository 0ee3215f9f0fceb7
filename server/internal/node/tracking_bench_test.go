package node_test

import (
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// BenchmarkTrackedReads sends the pipelines of rueidis for uncached keys through one of three nodes, so that every read
// must be registered. It also reports the memory per key, on the client's node plus the primary.
func BenchmarkTrackedReads(b *testing.B) {
	const pipeline = 100
	for _, mode := range []string{"OFF", "ON OPTIN"} {
		b.Run(mode, func(b *testing.B) {
			nodes := nodetest.WaitForBrokers(b, nodetest.Start(b, 3, 1))
			c := nodes[0].Client(b)
			c.Do("HELLO 3")
			c.Want("CLIENT TRACKING "+mode, "+OK|")
			first := nodetest.Cmd("CLIENT CACHING YES")
			if mode == "OFF" {
				first = nodetest.Cmd("CLIENT ID")
			}
			heap := func() float64 {
				var m runtime.MemStats
				runtime.GC()
				runtime.ReadMemStats(&m)
				return float64(m.HeapAlloc)
			}
			var p []byte
			b.ResetTimer()
			for n := 0; n < b.N; n += pipeline {
				for i := range pipeline {
					key := "user:" + strconv.Itoa(1e9+n+i)
					p = append(p, first+nodetest.Encode("MULTI")+nodetest.Encode("PTTL", key)+nodetest.Encode("GET", key)+nodetest.Encode("EXEC")...)
				}
				c.Send(string(p))
				for range 5*pipeline - 1 {
					c.Reply()
				}
				c.WantReply("*2|:-2|_|")
				p = p[:0]
			}
			b.StopTimer()
			full := heap()
			c.Want("CLIENT TRACKING OFF", "+OK|")
			now := time.Duration(0)
			for _, nd := range nodes {
				nodetest.WaitFor(b, "the marks to be dropped", func() bool {
					now += time.Hour
					nd.Tracking.DropIdleMarks(now, nd.Map())
					return nd.Tracking.Marked() == 0
				})
			}
			b.ReportMetric(max(0, full-heap())/float64(b.N), "B/key")
		})
	}
}
