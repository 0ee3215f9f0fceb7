package server

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/store"
)

// TestScriptOverMemoryLimit: memory is over its limit when a script is about to write. The script has locks by then, so it must not evict: it would wait for itself.
func TestScriptOverMemoryLimit(t *testing.T) {
	settings := testSettings
	settings.MaxMemory = 1 << 20
	nd := startSome(t, 1, 1, 1, settings)[0]
	nd.ks.SetEviction(store.AllKeysRandom, 5)
	c := nd.client(t)
	value := strings.Repeat("x", 20_000)
	for i := range 200 {
		c.wantMulti("*2|+OK|+OK|", "SET {a}"+strings.Repeat("k", i)+" "+value, "EVAL return(redis.call('SET',KEYS[1],1)) 1 {a}x")
	}
	nd.ks.SetEviction(store.NoEviction, 5)
	for i := range 100 {
		c.do("SET " + strings.Repeat("f", i+1) + " " + value)
	}
	c.send(cmd("EVAL return(redis.call('SET',KEYS[1],1)) 1 {a}x"))
	if got := c.reply(); !strings.HasPrefix(got, "-OOM") {
		t.Errorf("a script that writes to a full node is answered with %q", got)
	}
}
