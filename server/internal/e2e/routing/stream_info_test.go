package routing

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestStreamInfoFollowsLibrary checks who gets the newer fields of XINFO STREAM, on each path that a request can take.
func TestStreamInfoFollowsLibrary(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	near, far := nodetest.KeyOn(0, 2, "s"), nodetest.KeyOn(1, 2, "s")
	for lib, want := range map[string]int{"ioredis 5.4.1": 0, "go-redis(,go1.22) 9.7.0": 0, "go-redis(,go1.26) 9.23.0": 1, "redis-py 5.0.1": 1} {
		c := nodes[0].Client(t)
		check := func(line string, want int) {
			t.Helper()
			if got := c.Do(line); strings.Count(got, "idmp-duration") != want || !strings.Contains(got, "length") {
				t.Errorf("%s: %s: %q", lib, line, got)
			}
		}
		name, version, _ := strings.Cut(lib, " ")
		c.Want("CLIENT SETINFO LIB-NAME "+name, "+OK|")
		c.Want("CLIENT SETINFO LIB-VER "+version, "+OK|")
		for _, key := range []string{near, far} {
			c.Do("DEL " + key)
			c.Do("XADD " + key + " * f v")
			check("XINFO STREAM "+key, want)
			check("EVAL return(redis.call('xinfo','stream',KEYS[2])) 2 "+near+" "+key, 0)
		}
		c.Do("MULTI")
		c.Do("XINFO STREAM " + near)
		c.Do("XINFO STREAM " + far)
		check("EXEC", 2*want)
		c.Do("XADD " + near + " IDMP p i * f v")
		c.Want("RENAME "+near+" "+far, "+OK|")
		check("XINFO STREAM "+far, 1)
	}
}
