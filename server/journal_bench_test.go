package server_test

import (
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server"
	"github.com/ringcache/ringcache/server/servertest"
)

// BenchmarkJournaledSet measures the CPU time of pipelined SETs, including the client, the replica and compactions.
func BenchmarkJournaledSet(b *testing.B) {
	const depth = 64
	var pipeline []byte
	for i := range depth {
		pipeline = fmt.Appendf(pipeline, "*3\r\n$3\r\nSET\r\n$6\r\nkey:%02d\r\n$64\r\n%064d\r\n", i, i)
	}
	want := strings.Repeat("+OK\r\n", depth)
	for _, nodes := range []int{1, 2} {
		b.Run(fmt.Sprint("nodes=", nodes), func(b *testing.B) {
			cluster := servertest.StartCluster(b, nodes, func(c *server.Config) {
				c.Dir, c.Settings = testenv.FastDir(b), map[string]string{"appendonly": "yes"}
			})
			conn, err := net.Dial("tcp", cluster.Addr())
			if err != nil {
				b.Fatal(err)
			}
			defer conn.Close()
			replies, before := make([]byte, len(want)), cpuNanos()
			for b.Loop() {
				if _, err = conn.Write(pipeline); err == nil {
					_, err = io.ReadFull(conn, replies)
				}
				if err != nil || string(replies) != want {
					b.Fatalf("%q: %v", replies, err)
				}
			}
			b.ReportMetric(float64(cpuNanos()-before)/float64(b.N*depth), "cpu-ns/SET")
		})
	}
}

func cpuNanos() int64 {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // the arguments are valid
	return u.Utime.Nano() + u.Stime.Nano()
}
