package transactions

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// The first script wakes another client, whose next command must not wait for the whole pipeline. The scripts exceed
// the basic budget by their memory.
func TestPipelineOfWideScriptsYields(t *testing.T) {
	const (
		script  = "redis.call('dbsize')string.rep('x',5e6)redis.call('rpush','list',1)return(redis.call('exists','flag'))"
		scripts = 8
	)
	nd := nodetest.Start(t, 1, 1)[0]
	c, other := nd.Client(t), nd.Client(t)
	other.Send(nodetest.Cmd("BLPOP list 0"), nodetest.Cmd("SET flag 1"))
	nodetest.WaitForWaiters(t, nd, 1)
	c.Send(strings.Repeat(nodetest.Cmd("EVAL "+script+" 0"), scripts))
	for range scripts - 1 {
		c.Reply()
	}
	c.WantReply(":1|")
}
