package control

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// BenchmarkCatalogUpdate replaces a library back to back through a follower of three nodes, over TCP and on disk. It
// also reports the least time left on any lease, which is about 500 ms in an idle cluster.
func BenchmarkCatalogUpdate(b *testing.B) {
	first := startOnTCP(b)
	nodes := []*Plane{first, startOnTCP(b, first.cfg.Self.Addr), startOnTCP(b, first.cfg.Self.Addr)}
	for len(first.voters()) < len(nodes) {
		pause(b.Context(), pollInterval)
	}
	for _, size := range []int{1 << 10, 100 << 10, 1 << 20, 2 << 20} {
		b.Run(fmt.Sprintf("%dKB", size>>10), func(b *testing.B) {
			ctx, cancel := context.WithCancel(b.Context())
			defer cancel()
			least, term, source := time.Hour, first.View().Term, strings.Repeat("x", size)
			var watcher sync.WaitGroup
			watcher.Go(func() {
				for ; ctx.Err() == nil; pause(ctx, time.Millisecond) {
					for _, n := range nodes {
						least = min(least, n.LeaseUntil()-Mono())
					}
				}
			})
			replace := func(s *ring.Section) (map[string]string, error) {
				return map[string]string{strconv.FormatUint(s.Version(), 10): source}, nil
			}
			for b.Loop() {
				if err := nodes[1].Catalog().Update(ctx, ring.KindFunction, replace); err != nil {
					b.Fatal(err)
				}
			}
			cancel()
			watcher.Wait()
			snapshot, _ := first.Map().MarshalBinary()
			b.ReportMetric(float64(least.Milliseconds()), "min-lease-ms")
			b.ReportMetric(float64(first.View().Term-term), "elections")
			b.ReportMetric(float64(len(snapshot)), "snapshot-bytes")
		})
	}
}

func startOnTCP(b *testing.B, join ...string) *Plane {
	b.Helper()
	d, err := OpenDir(b.TempDir())
	if err != nil {
		b.Fatal(err)
	}
	port := testenv.FreePort(b)
	self := ring.Node{Addr: addrOf(port), Bus: addrOf(port + BusOffset), Weight: 1}
	l, err := bus.Listen(self.Bus, bus.Identity{ClusterID: d.ClusterID, NodeID: string(d.NodeID())}, nil)
	if err != nil {
		b.Fatal(err)
	}
	n, err := Start(Config{Self: self, Dir: d, Join: join, Bus: l})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = n.Stop(context.Background()); l.Close() })
	<-n.Ready()
	return n
}
