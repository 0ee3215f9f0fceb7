package node

import (
	"crypto/sha1" // names scripts, as clients expect
	"fmt"
	"strings"
	"testing"
	"time"
)

// TestVirtualExecWaitsForOneSearch: EXEC calls a script that is not at hand after the node has looked for it. It must run then, and not wait for one search after the other.
func TestVirtualExecWaitsForOneSearch(t *testing.T) {
	long := "--" + strings.Repeat("x", 3000) + "\n"
	settings := testSettings
	settings.Hold = 2 * time.Second
	for name, test := range map[string]struct{ call, reply string }{
		"syntax error":    {encode("EVAL", long+"no Lua", "1", "k"), "-ERR Error compiling script"},
		"sum in capitals": {encode("EVALSHA", fmt.Sprintf("%X", sha1.Sum([]byte(long+"return 7"))), "1", "k"), ":7|"},
	} {
		for _, first := range []string{"GET k", "PING"} { // the session runs PING itself
			t.Run(name+"/"+first, func(t *testing.T) {
				virtually(t, func(t *testing.T) {
					c := startSome(t, 1, 1, 1, settings)[0].client(t)
					c.send(encode("SCRIPT", "LOAD", long+"return 7"), cmd("MULTI"), cmd(first), test.call)
					for range 4 {
						c.reply()
					}
					if got := c.do("EXEC"); !strings.HasPrefix(got, "*2|") || !strings.Contains(got, test.reply) {
						t.Errorf("got %q, want %q in it", got, test.reply)
					}
				})
			})
		}
	}
}

// sumOf is the name of a script.
func sumOf(source string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(source))) }

// TestExecCallsWhatItLoads: a transaction loads a script and calls it, although the session runs SCRIPT LOAD after the commands with keys.
func TestExecCallsWhatItLoads(t *testing.T) {
	c := startNodes(t, 2, 1)[0].client(t)
	here, there := keyOn(0, 2, "k"), keyOn(1, 2, "k")
	for _, name := range []string{"EVALSHA", "EVALSHA_RO"} {
		for _, keys := range []string{"0", "1 " + here, "1 " + there, "2 " + here + " " + there} {
			source := "return 7 --" + name + keys
			call := cmd(name + " " + sumOf(source) + " " + keys)
			c.send(cmd("MULTI"), encode("SCRIPT", "LOAD", source), call, call)
			for range 4 {
				c.reply()
			}
			c.want("EXEC", "*3|$40|"+sumOf(source)+"|:7|:7|")
		}
	}
}
