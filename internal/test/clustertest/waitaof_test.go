package clustertest

import (
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

// TestWaitAOFAfterCrash keeps connections to one node while another crashes, perhaps before it has journaled their
// writes. WAITAOF may confirm them only if a replica had them in memory.
func TestWaitAOFAfterCrash(t *testing.T) {
	parallel(t)
	for flags, survives := range map[string]bool{"--replicas 0": false, "--acks primary": false, "--acks in-sync": true} {
		t.Run(flags, func(t *testing.T) {
			c := Start(t, Options{Args: strings.Fields("--appendonly yes --appendfsync no --node-timeout " + FailoverTimeout + " " + flags)})
			c.WaitHealthy()
			writer := func() *redis.Client {
				cl := c.Nodes[0].Client(func(o *redis.Options) { o.PoolSize, o.ReadTimeout = 1, readyTimeout })
				for i := range 64 { // on every node
					mustDo(t, cl, "set", "k"+strconv.Itoa(i), i)
				}
				return cl
			}
			confirms := func(cl *redis.Client) bool {
				reply, err := cl.Do(t.Context(), "waitaof", 1, 0, 0).Slice()
				if err != nil && !strings.Contains(err.Error(), "may have lost") {
					t.Fatal(err)
				}
				return err == nil && reply[0] == int64(1)
			}
			synced := writer()
			if !confirms(synced) {
				t.Fatal("no confirmation before the crash")
			}
			unsynced := writer()
			c.Nodes[2].Kill()
			c.Nodes[2].Start()
			c.WaitHealthy()
			if got := confirms(unsynced); got != survives {
				t.Errorf("unsynced writes are confirmed: %v", got)
			}
			if !confirms(synced) || !confirms(unsynced) {
				t.Error("no confirmation without writes since the last WAITAOF")
			}
		})
	}
}
