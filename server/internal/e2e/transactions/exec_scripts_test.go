package transactions

import (
	"crypto/sha1"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestVirtualExecWaitsForOneLookup checks that EXEC runs after one script lookup, even if the script is still not
// cached.
func TestVirtualExecWaitsForOneLookup(t *testing.T) {
	long := "--" + strings.Repeat("x", 3000) + "\n"
	settings := nodetest.DefaultSettings()
	settings.Hold = 2 * time.Second
	for name, test := range map[string]struct{ call, reply string }{
		"syntax error":      {nodetest.Encode("EVAL", long+"no Lua", "1", "k"), "-ERR Error compiling script"},
		"upper-case digest": {nodetest.Encode("EVALSHA", fmt.Sprintf("%X", sha1.Sum([]byte(long+"return 7"))), "1", "k"), ":7|"},
	} {
		for _, first := range []string{"GET k", "PING"} { // the session runs PING itself
			t.Run(name+"/"+first, func(t *testing.T) {
				nodetest.InVirtualTime(t, func(t *testing.T) {
					c := nodetest.StartPartial(t, 1, 1, 1, settings)[0].Client(t)
					c.Send(nodetest.Encode("SCRIPT", "LOAD", long+"return 7"), nodetest.Cmd("MULTI"), nodetest.Cmd(first), test.call)
					for range 4 {
						c.Reply()
					}
					if got := c.Do("EXEC"); !strings.HasPrefix(got, "*2|") || !strings.Contains(got, test.reply) {
						t.Errorf("got %q, want %q in it", got, test.reply)
					}
				})
			})
		}
	}
}

func digestOf(source string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(source))) }

// TestExecCallsWhatItLoads: a transaction loads a script and calls it, although the session runs SCRIPT LOAD after the
// commands with keys.
func TestExecCallsWhatItLoads(t *testing.T) {
	c := nodetest.Start(t, 2, 1)[0].Client(t)
	here, there := nodetest.KeyOn(0, 2, "k"), nodetest.KeyOn(1, 2, "k")
	for _, name := range []string{"EVALSHA", "EVALSHA_RO"} {
		for _, keys := range []string{"0", "1 " + here, "1 " + there, "2 " + here + " " + there} {
			source := "return 7 --" + name + keys
			call := nodetest.Cmd(name + " " + digestOf(source) + " " + keys)
			c.Send(nodetest.Cmd("MULTI"), nodetest.Encode("SCRIPT", "LOAD", source), call, call)
			for range 4 {
				c.Reply()
			}
			c.Want("EXEC", "*3|$40|"+digestOf(source)+"|:7|:7|")
		}
	}
}
