//go:build linux && !front_portable && !race

// The portable transport and the race detector both allocate.

package node_test

import (
	"fmt"
	"io"
	"math"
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
	mset := []byte(nodetest.Encode("MSET", key, value, nodetest.KeyOn(1, 2, "short"), "v"))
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
		{"MSET across nodes", replica, mset, []byte("+OK\r\n"), 6.8},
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

// TestLargeArgumentsAreSeldomCopied: once a script or a transaction has arrived, its arguments are copied only into the
// step for their primary and into the prepare record. A step for another node is also encoded, and received there. The
// test measures EXEC, because how often the buffer of a request grows depends on timing.
func TestLargeArgumentsAreSeldomCopied(t *testing.T) {
	const size = 6 << 20 // more than a script may take on an event loop
	const set = "redis.call('SET', KEYS[#KEYS], ARGV[1]) "
	near, far := nodetest.KeyOn(0, 2, "near"), nodetest.KeyOn(1, 2, "far")
	value := strings.Repeat("v", size)
	pieces := slices.Repeat([]string{value[:size/512]}, 512)
	c := nodetest.Start(t, 2, 1)[0].Client(t)
	for _, test := range []struct {
		name string
		args []string
		most float64
	}{
		{"the first script", []string{"EVAL", set, "2", near, far, value}, math.Inf(1)}, // starts and connects things
		{"a script", []string{"EVAL", set, "1", near, value}, 2.7},
		{"after another write", []string{"EVAL", "redis.call('SET', KEYS[1], 1) " + set, "1", near, value}, 2.7},
		{"for another node", []string{"EVAL", set, "2", near, far, value}, 4.6},
		// The prepare record doubles, and returns each outgrown buffer to the operating system.
		{"in pieces", append([]string{"EVAL", "for _, v in ipairs(ARGV) do redis.call('SET', KEYS[1], v) end", "1", near}, pieces...), 5.2},
	} {
		var before, after runtime.MemStats
		c.Want("MULTI", "+OK|")
		c.Send(nodetest.Encode(test.args...))
		c.WantReply("+QUEUED|")
		runtime.ReadMemStats(&before)
		c.Want("EXEC", "*1|$-1|")
		runtime.ReadMemStats(&after)
		took := float64(after.TotalAlloc-before.TotalAlloc) / size
		if t.Logf("%s: %.2f times the value", test.name, took); took > test.most {
			t.Errorf("%s: the nodes allocated more than %.1f times the value", test.name, test.most)
		}
	}
}
