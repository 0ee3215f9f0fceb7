package planner

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// Work on long values is offloaded, and later commands on the same keys wait for it.
func TestOffload(t *testing.T) {
	s := three(t)
	s.enableOffload()
	rnd := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		s.want(fmt.Sprintf("SADD %s %x%x%x%x%x%x%x", a, rnd.Uint64(), rnd.Uint64(), rnd.Uint64(), rnd.Uint64(), rnd.Uint64(), rnd.Uint64(), rnd.Uint64()), ":1|")
	}
	s.want("SADD "+b+" x", ":1|")
	s.reset()
	reply := lines(s.exec("SUNIONSTORE "+c+" "+a+" "+b, "SCARD "+c, "SADD "+a+" y", "SCARD "+a))
	if reply != "*4|:3001|:3001|:1|:3001|" || s.later != 1 {
		t.Errorf("%s, %d times later", reply, s.later)
	}
}
