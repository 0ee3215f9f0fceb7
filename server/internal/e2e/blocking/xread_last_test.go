package blocking

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestXreadLastEntry checks the id "+" through every node, with streams on three primaries.
func TestXreadLastEntry(t *testing.T) {
	nodes, keys := startWithKeyPerNode(t)
	w := nodes[0].Client(t)
	stream := func(key, id string) string {
		return fmt.Sprintf("*2|$%d|%s|*1|*2|$%d|%s|*2|$1|f|$1|v|", len(key), key, len(id), id)
	}
	for _, node := range nodes {
		c := node.Client(t)
		c.Want(withKeys("XREAD STREAMS KEYS + + +", keys), "*-1|")
		for _, id := range []string{"0-1", "2-0", "3-0"} {
			w.Do("XADD " + keys[0] + " " + id + " f v")
		}
		w.Do("XDEL " + keys[0] + " 3-0") // the last id is no longer that of the last entry
		w.Do("XADD " + keys[1] + " MAXLEN 0 1-1 f v")
		w.Do("XADD " + keys[2] + " 0-1 f v")
		for _, options := range []string{"", "COUNT 5 ", "BLOCK 0 "} {
			c.Want(withKeys("XREAD "+options+"STREAMS KEYS + + +", keys), "*2|"+stream(keys[0], "2-0")+stream(keys[2], "0-1"))
		}

		c.Send(nodetest.Cmd(withKeys("XREAD BLOCK 0 STREAMS KEYS $ + $", keys)))
		waitAllWaiters(t, nodes, 3)
		for _, line := range []string{"MULTI", "XADD " + keys[1] + " 4-1 f v", "XADD " + keys[1] + " 4-2 f v", "EXEC"} {
			w.Do(line)
		}
		c.WantReply("*1|" + stream(keys[1], "4-2"))
		waitAllWaiters(t, nodes, 0)

		w.Do("XGROUP CREATE " + keys[0] + " g 0")
		if got := c.Do("XREADGROUP GROUP g me STREAMS " + keys[0] + " +"); !strings.HasPrefix(got, "-ERR The + ID is meaningless") {
			t.Errorf("XREADGROUP: %q", got)
		}
		w.Do(withKeys("DEL KEYS", keys))
	}
}
