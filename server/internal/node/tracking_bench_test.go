package node

import (
	"runtime"
	"strconv"
	"testing"
	"time"
)

// BenchmarkTrackedReads sends pipelines as rueidis does for keys that are not in its cache, through one of three nodes. Each key is new, so each needs a mark. It also says how much
// memory a key takes, at the client's node and at the owner together.
func BenchmarkTrackedReads(b *testing.B) {
	const pipeline = 100
	for _, mode := range []string{"OFF", "ON OPTIN"} {
		b.Run(mode, func(b *testing.B) {
			nodes := hearing(b, startNodes(b, 3, 1))
			c := nodes[0].client(b)
			c.do("HELLO 3")
			c.want("CLIENT TRACKING "+mode, "+OK|")
			first := cmd("CLIENT CACHING YES")
			if mode == "OFF" {
				first = cmd("CLIENT ID")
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
					p = append(p, first+encode("MULTI")+encode("PTTL", key)+encode("GET", key)+encode("EXEC")...)
				}
				c.send(string(p))
				for range 5*pipeline - 1 {
					c.reply()
				}
				c.wantReply("*2|:-2|_|")
				p = p[:0]
			}
			b.StopTimer()
			full := heap()
			c.want("CLIENT TRACKING OFF", "+OK|")
			now := time.Duration(0)
			for _, nd := range nodes {
				waitFor(b, "the marks to be dropped", func() bool {
					now += time.Hour
					nd.tracking.Tidy(now, nd.Map())
					return nd.tracking.Marked() == 0
				})
			}
			b.ReportMetric(max(0, full-heap())/float64(b.N), "B/key")
		})
	}
}
