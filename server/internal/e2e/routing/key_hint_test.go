package routing

import (
	"fmt"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// A command.KeyHint identifies a key by its address. Here different keys of one length arrive at the same addresses
// of the read buffer. A stale hint would store one under the slot or hash of another.
func TestKeyHintsInReusedBuffers(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	c, written := nodes[0].Client(t), []string{"EXISTS"}
	next := func() string {
		written = append(written, fmt.Sprintf("k%04d", len(written)))
		return written[len(written)-1]
	}
	for _, length := range []int{2, 1, 1, 3, 70, 1, 2, 1} {
		for shape := range 4 {
			var p nodetest.Pipeline
			for range length {
				switch shape {
				case 1: // a batch consumes requests that have hints
					p.AddMulti("*2|:1|:1|", []string{"INCR", next()}, []string{"INCR", next()})
				case 2:
					p.Add(":1|", "EVAL", "return redis.call('incr', KEYS[1])", "1", next())
				default:
					p.Add(":1|", "INCR", next())
				}
			}
			p.Check(t, c, "the pipeline")
		}
	}
	for _, cut := range []int{3, 16, 30, 42} { // the session keeps a partial request in a pooled buffer
		raw := nodetest.Encode("INCR", next()) + nodetest.Encode("INCR", next()) + nodetest.Encode("INCR", next())
		c.SendAndWaitForRead(t, nodes[0], raw[:cut])
		c.Send(raw[cut:])
		for range 3 {
			c.WantReply(":1|")
		}
	}
	other := nodes[1].Client(t) // its node has seen no pipeline, and so has no hints
	other.Send(nodetest.Encode(written...))
	other.WantReply(fmt.Sprintf(":%d|", len(written)-1))
}
