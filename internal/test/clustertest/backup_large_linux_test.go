package clustertest

import (
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// Each value exceeds proto-max-bulk-len and cachectl's buffers, and together they exceed its scratch memory.
func TestBackupOfLargeValues(t *testing.T) {
	parallel(t)
	backUpAndRestore(t, 10, Options{Nodes: 1, Args: []string{"--proto-max-bulk-len", "1mb", "--client-query-buffer-limit", "1mb"}})
}

func TestBackupOfGigabyteValues(t *testing.T) {
	testenv.SoakOnly(t, "it needs 5 GB of memory and 12 GB of disk")
	testenv.MeasuresMemory(t)
	if peakMB := backUpAndRestore(t, 1024, Options{Nodes: 1, Args: []string{"--node-timeout", "30s"}}); peakMB >= 200 {
		t.Errorf("cachectl took %d MB", peakMB)
	}
}

// backUpAndRestore uses a list, a hash and a stream of valueMB each, in one slot. It returns cachectl's peak RSS.
func backUpAndRestore(t *testing.T, valueMB int, o Options) (peakMB int64) {
	const perMB, farFuture = 1024, "9000000000000"
	n := Start(t, o).Nodes[0]
	c, err := client.Dial(t.Context(), n.Addr(), client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	do := func(requests ...[]string) (replies []client.Value) {
		t.Helper()
		replies, err := c.Pipeline(t.Context(), requests...)
		for i := 0; i < len(replies) && err == nil; i++ {
			err = replies[i].Err()
		}
		if err != nil {
			t.Fatal(err)
		}
		return replies
	}
	random, element := rand.NewChaCha8([32]byte{}), make([]byte, 1<<20/perMB)
	do(strings.Fields("XGROUP CREATE {a}stream g 0 MKSTREAM"))
	const batch = 64
	for first := 1; first <= valueMB*perMB; first += batch {
		var requests [][]string
		for i := first; i < first+batch; i++ {
			random.Read(element)
			id, e := strconv.Itoa(i), string(element)
			requests = append(requests, []string{"RPUSH", "{a}list", e}, []string{"HSET", "{a}hash", id, e}, []string{"XADD", "{a}stream", id, "f", e})
		}
		do(append(requests, strings.Fields("XREADGROUP GROUP g c COUNT 4 STREAMS {a}stream >"),
			[]string{"HPEXPIREAT", "{a}hash", farFuture, "FIELDS", "1", strconv.Itoa(first)})...)
	}
	summary := func() []client.Value {
		var requests [][]string
		for line := range strings.SplitSeq("DBSIZE;LLEN {a}list;LRANGE {a}list -3 -1;HLEN {a}hash;HMGET {a}hash 1 9999;"+
			"HPEXPIRETIME {a}hash FIELDS 2 1 2;XINFO STREAM {a}stream;XINFO GROUPS {a}stream;XPENDING {a}stream g", ";") {
			requests = append(requests, strings.Fields(line))
		}
		return do(requests...)
	}
	before, file, peakOf := summary(), filepath.Join(t.TempDir(), "dump.rdb"), measurePeaks(t)
	for _, args := range [][]string{{"backup", file}, {"restore", file, "--replace", "--verify"}} {
		cmd, start := testenv.CommandContext(t.Context(), Tool(t, "cachectl"), append([]string{"-a", n.Addr()}, args...)...), time.Now()
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", args[0], err, out)
		}
		state, rssMB := cmd.ProcessState, peakOf(cmd)
		t.Logf("%s: peak RSS %d MB, CPU time %v, in %v", args[0], rssMB, state.UserTime()+state.SystemTime(), time.Since(start))
		peakMB = max(peakMB, rssMB)
	}
	if !reflect.DeepEqual(before, summary()) {
		t.Error("the restored values differ from the original ones")
	}
	return peakMB
}
