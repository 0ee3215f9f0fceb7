package planner

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
)

// TestLongWorkBeside: what is done with long values does not hold up other transactions of the node, and later commands on the same keys wait for it.
func TestLongWorkBeside(t *testing.T) {
	s := three(t)
	s.thinkBeside()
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

// TestScripts: a script within a transaction finds what the commands before it have done, and those behind it what it has done.
func TestScripts(t *testing.T) {
	s := three(t)
	s.m.Script = func(_ *command.Row, args [][]byte, _, _ uint8, _ []uint16) Script {
		return &scripted{nodes: s, keys: args[3:5]}
	}
	eval := words("EVAL x 2 " + a + " " + b)
	reply := lines(s.transact(nil, [][][]byte{words("SET " + a + " 1"), eval, words("MGET " + a + " " + b), eval, words("GET " + b)}))
	if want := "*5|+OK|:1|*2|$1|2|$1|1|:1|$1|2|"; reply != want {
		t.Errorf("want %s\n got %s", want, reply)
	}
}

// scripted is a script that increments its keys, one after the other.
type scripted struct {
	*nodes
	keys [][]byte
	at   int
	work txn.Work
}

func (x *scripted) Name(writeid.ID)       {}
func (x *scripted) End()                  {}
func (x *scripted) Slots() []uint16       { return []uint16{ring.SlotOf(x.keys[0])} }
func (x *scripted) Begin()                { x.at, x.work = 0, nil }
func (x *scripted) Reply() ([]byte, bool) { return number(1), false }
func (x *scripted) Next(r [][]byte) []txn.Step {
	for ; x.at < len(x.keys); x.at++ {
		if x.work == nil {
			r = nil
			x.work, _ = x.m.New(table.LookupName("incr"), [][]byte{[]byte("INCR"), x.keys[x.at]}, 0, 2, x.owner)
			x.work.Begin()
		}
		if steps := x.work.Next(r); len(steps) > 0 {
			return steps
		}
		x.work = nil
	}
	return nil
}
