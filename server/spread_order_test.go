package server

import (
	"fmt"
	"strings"
	"testing"
)

// TestSpreadMoveKeepsItsPlace: the element goes to its destination by a transaction, which takes another way than the commands before it in the pipeline.
// It must not come there before them.
func TestSpreadMoveKeepsItsPlace(t *testing.T) {
	const pushes = 2000
	nodes, keys := spreadKeys(t)
	c, src, dst := nodes[0].client(t), keys[0], keys[1]
	for _, move := range []string{"BLMOVE %s %s LEFT LEFT 0", "BRPOPLPUSH %s %s 0"} {
		for range 5 {
			c.want("RPUSH "+src+" moved", ":1|")
			c.send(strings.Repeat(cmd("LPUSH "+dst+" pushed"), pushes) + cmd(fmt.Sprintf(move, src, dst)))
			for range pushes {
				c.reply()
			}
			c.wantReply("$5|moved|")
			c.want("LPOS "+dst+" moved", ":0|")
			c.want("DEL "+dst, ":1|")
		}
	}
}
