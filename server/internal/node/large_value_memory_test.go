//go:build linux && !front_portable && !race

// The portable transport and the race detector both allocate.

package node_test

import (
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestLargeValuesTakeLittleMemory bounds the heap allocations for a large value, as a multiple of its size. Keyspace
// memory is not counted.
func TestLargeValuesTakeLittleMemory(t *testing.T) {
	nodetest.SkipHeavy(t)
	const size = 32 << 20
	key := nodetest.KeyOn(0, 2, "large")
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
	value := strings.Repeat("v", size)
	set, get, bulk := []byte(nodetest.Encode("SET", key, value)), []byte(nodetest.Cmd("GET "+key)), fmt.Sprintf("$%d\r\n%s\r\n", size, value)
	pieces := slices.Repeat([]string{value[:size/1024]}, 1024)
	push := []byte(nodetest.Encode(append([]string{"RPUSH", "{" + key + "}list"}, pieces...)...))
	for _, test := range []struct {
		name        string
		through     *nodetest.Node
		send, reply []byte
		most        float64
	}{
		{"SET at the primary", primary, set, []byte("+OK\r\n"), 0.6},
		{"SET through another node", replica, set, []byte("+OK\r\n"), 1.6},
		{"GET at the primary", primary, get, []byte(bulk), 0.2},
		{"GET through another node", replica, get, []byte(bulk), 1.3},
		{"RPUSH of many elements through another node", replica, push, []byte(":1024\r\n"), 9.5},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := test.through.Client(t)
			if err := c.Conn.SetDeadline(time.Now().Add(nodetest.Timeout)); err != nil {
				t.Fatal(err)
			}
			reply := make([]byte, len(test.reply))
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			if _, err := c.Conn.Write(test.send); err != nil {
				t.Fatal(err)
			}
			if _, err := io.ReadFull(c.Conn, reply); err != nil {
				t.Fatal(err)
			}
			runtime.ReadMemStats(&after)
			if string(reply) != string(test.reply) {
				t.Errorf("the reply begins with %.40q", reply)
			}
			took := float64(after.TotalAlloc-before.TotalAlloc) / size
			t.Logf("%.2f times the value", took)
			if took > test.most {
				t.Errorf("the nodes allocated %.2f times the value, at most %.2f is needed", took, test.most)
			}
		})
	}
}
