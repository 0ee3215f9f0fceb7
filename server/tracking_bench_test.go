package server

import (
	"runtime"
	"strconv"
	"testing"
)

// BenchmarkTrackedReads sends pipelines as rueidis does for keys that are not in its cache, through one of three nodes. Each key is new, so each needs a mark. It also says how much
// memory a key takes, at the client's node and at the owner together.
func BenchmarkTrackedReads(b *testing.B) {
	const pipeline = 100
	for _, mode := range []string{"OFF", "ON OPTIN"} {
		b.Run(mode, func(b *testing.B) {
			c := hearing(b, startNodes(b, 3, 1))[0].client(b)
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
			before, p := heap(), []byte(nil)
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
			b.ReportMetric((heap()-before)/float64(b.N), "B/key")
		})
	}
}
