package oracle

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// BlockingGen deterministically generates blocking commands and the writes that wake them. It uses a few keys per hash
// tag, whose types change. No timeout expires, no ID depends on the clock, and no argument contains a space.
type BlockingGen struct {
	rnd  *rand.Rand
	tags []string
	tag  string // hash tag of the current command
}

// NewBlockingGen returns a generator for the given hash tags. Each command uses only one of them.
func NewBlockingGen(seed uint64, tags ...string) *BlockingGen {
	return &BlockingGen{rnd: rand.New(rand.NewPCG(seed, 0)), tags: tags}
}

// Next returns the next command, which can block only if mayWait is set.
func (g *BlockingGen) Next(mayWait bool) string {
	g.tag = g.pick(g.tags...)
	number := g.rnd.IntN(100)
	switch {
	case number < 55 && mayWait && g.oneIn(2):
		return g.readStreams(true)
	case number < 55:
		return g.stream()
	case number < 75 && mayWait:
		return g.pop()
	case number < 91:
		return g.collection()
	default:
		return g.keyCommand()
	}
}

// Pick returns a random number in [0, n).
func (g *BlockingGen) Pick(n int) int { return g.rnd.IntN(n) }

func (g *BlockingGen) pick(words ...string) string { return words[g.rnd.IntN(len(words))] }
func (g *BlockingGen) oneIn(n int) bool            { return g.rnd.IntN(n) == 0 }

// key returns a key that commands of all types share.
func (g *BlockingGen) key() string { return g.tag + g.pick("a", "b") }

func (g *BlockingGen) streamKey() string {
	if g.oneIn(6) {
		return g.key()
	}
	return g.tag + g.pick("s", "s", "r")
}

func (g *BlockingGen) popKey() string {
	if g.oneIn(2) {
		return g.key()
	}
	return g.tag + g.pick("c", "d")
}

// takeKey returns a key to pop from, which may also be the destination of a STORE.
func (g *BlockingGen) takeKey() string {
	if g.oneIn(8) {
		return g.tag + g.pick("sorted", "union")
	}
	return g.popKey()
}

// several returns one or more keys, possibly with duplicates.
func (g *BlockingGen) several(key func() string) string {
	s := key()
	for g.oneIn(3) {
		s += " " + key()
	}
	return s
}

func (g *BlockingGen) counted() string {
	keys := g.several(g.takeKey)
	return fmt.Sprint(strings.Count(keys, " ")+1, " ", keys)
}

// timeout returns a timeout that outlasts the test, whether read as seconds or milliseconds, or an invalid one.
func (g *BlockingGen) timeout() string {
	if g.oneIn(25) {
		return g.pick("x", "-1")
	}
	return g.pick("0", "0", "10000000")
}

func (g *BlockingGen) side() string {
	if g.oneIn(30) {
		return "up"
	}
	return g.pick("LEFT", "RIGHT", "left", "Right")
}

func (g *BlockingGen) popCount() string {
	if g.oneIn(10) {
		return g.pick(" COUNT 0", " COUNT", " FOO 1", " COUNT 1 COUNT 2")
	}
	return g.pick("", "", " COUNT 1", " COUNT 2", " COUNT 10")
}

// pop returns a blocking pop from a list or sorted set.
func (g *BlockingGen) pop() string {
	switch g.rnd.IntN(8) {
	case 0, 1:
		return g.pick("BLPOP ", "BRPOP ") + g.several(g.takeKey) + " " + g.timeout()
	case 2:
		return "BLMOVE " + g.takeKey() + " " + g.popKey() + " " + g.side() + " " + g.side() + " " + g.timeout()
	case 3:
		return "BRPOPLPUSH " + g.takeKey() + " " + g.popKey() + " " + g.timeout()
	case 4:
		return "BLMPOP " + g.timeout() + " " + g.counted() + " " + g.side() + g.popCount()
	case 5, 6:
		return g.pick("BZPOPMIN ", "BZPOPMAX ") + g.several(g.takeKey) + " " + g.timeout()
	default:
		return "BZMPOP " + g.timeout() + " " + g.counted() + " " + g.pick("MIN", "MAX", "min", "left") + g.popCount()
	}
}

// collection returns a non-blocking list or sorted set command.
func (g *BlockingGen) collection() string {
	switch g.rnd.IntN(4) {
	case 0, 1:
		s := g.pick("RPUSH ", "LPUSH ") + g.popKey() + " " + g.pick("x", "y", "z")
		for g.oneIn(2) {
			s += " " + g.pick("x", "y", "z", "1")
		}
		return s
	case 2:
		return fmt.Sprintf("ZADD %s %d %s", g.popKey(), g.rnd.IntN(9)-4, g.pick("x", "y", "z"))
	default:
		key := g.popKey()
		return g.pick("LRANGE "+key+" 0 -1", "LPOP "+key, "LMOVE "+key+" "+g.popKey()+" LEFT LEFT", "RPOPLPUSH "+key+" "+g.popKey(), "LINSERT "+key+" BEFORE x y")
	}
}

// keyCommand returns a command that applies to a key of any type.
func (g *BlockingGen) keyCommand() string {
	any1 := func() string {
		if g.oneIn(2) {
			return g.streamKey()
		}
		return g.popKey()
	}
	switch g.rnd.IntN(12) {
	case 0:
		return "SET " + any1() + " v"
	case 1, 2, 3:
		return g.pick("DEL ", "UNLINK ", "EXISTS ", "TYPE ") + any1()
	case 4:
		return "DEL " + g.several(any1)
	case 5, 6:
		return g.pick("RENAME ", "RENAME ", "RENAMENX ") + any1() + " " + any1()
	case 7, 8:
		return "COPY " + any1() + " " + any1() + g.pick("", " REPLACE", " REPLACE")
	case 9:
		return g.pick("GETDEL ", "PERSIST ") + any1()
	case 10:
		return "PEXPIREAT " + any1() + " 1"
	default:
		// Each STORE has its own destination, because Redis wakes no client if it overwrites an existing key.
		return g.pick("SORT "+g.popKey()+" ALPHA STORE "+g.tag+"sorted", "ZUNIONSTORE "+g.tag+"union 1 "+g.popKey(), "SADD "+g.key()+" x")
	}
}
