package operations

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// Renames hold for clients and scripts through every node, but not for the cluster's own requests or the journal.
func TestRenamedCommands(t *testing.T) {
	testenv.CheckOnly(t, "it starts nodes with journals four times")
	parallel(t)
	start := func(nd *node) conn {
		for _, name := range strings.Fields("flushall keys scan restore dump select") {
			nd.cfg.Renames = append(nd.cfg.Renames, config.Rename{From: name})
		}
		for _, name := range strings.Fields("config cluster set del exec mget") {
			nd.cfg.Renames = append(nd.cfg.Renames, config.Rename{From: name, To: "my" + name})
		}
		nd.start()
		nd.awaitServing()
		return dial(t, nd.addr())
	}
	var nodes []*node
	var conns []conn
	for range 2 {
		nodes = append(nodes, newNode(t, nodes, "save", "900 1"))
		conns = append(conns, start(nodes[len(nodes)-1]))
	}
	conns[0].await("MYCLUSTER STATUS PROBE", `"state":"healthy"`)
	large := strings.Repeat("v", 1<<20)
	for _, c := range conns {
		c.want("FLUSHALL", "ERR unknown command 'FLUSHALL'")
		c.want("SET large "+large, "ERR unknown command 'SET'")
		c.want("MYSET large "+large, "OK")
		c.want("CONFIG GET dir", "ERR unknown command")
		c.want("MYCONFIG nothing", "Try MYCONFIG HELP")
		c.want("MYCONFIG GET", "wrong number of arguments for 'config|get'")
		c.want("COMMAND GETKEYS mydel gone", "gone")
		for _, line := range []string{"MULTI", "MYSET a one", "MYSET b two", "MYDEL c"} {
			c.do(line)
		}
		c.want("MYEXEC", "OK")
		for _, line := range []string{"MULTI", "MYDEL a", "DEL b"} {
			c.do(line)
		}
		c.want("MYEXEC", "EXECABORT")
		c.want("EVAL return(redis.call('del',KEYS[1])) 1 a", "Unknown Redis command")
		c.want("EVAL return(redis.call('myset',KEYS[1],'three')) 1 c", "OK")
		c.want("EVAL return(redis.call('mymget','a','b','c')) 0", "one", "two", "three")
	}
	conns[1].want("SAVE", "OK")
	rdb, err := os.ReadFile(filepath.Join(nodes[1].cfg.Dir, "dump.rdb"))
	must(t, err)
	successor := newNode(t, nil, "save", "900 1")
	must(t, os.WriteFile(filepath.Join(successor.cfg.Dir, "dump.rdb"), rdb, 0o600))
	c := start(successor)
	c.await("STRLEN large", strconv.Itoa(len(large)))
	c.want("MYSET a later", "OK")
	c.want("WAITAOF 1 0 0", "1")
	successor.kill()
	successor.cfg.Renames = nil
	successor.start()
	successor.awaitServing()
	dial(t, successor.addr()).await("GET a", "later")
}
