package oracle

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// CrossSlotGen generates blocking commands whose keys span slots, and the writes that wake them. It avoids the cases in
// which a cluster differs from a single server: keys keep their types, a push has one element, and no two clients block
// on the same consumer group.
type CrossSlotGen struct {
	rnd    *rand.Rand
	tags   []string
	id     int      // ID of the last entry
	group  int      // most recently used consumer group
	queued []string // next commands, of which the last blocks
}

// groupsPerStream is large enough that no group is reused while a client is still blocked on it.
const groupsPerStream = 64

// NewCrossSlotGen returns a generator for the given hash tags.
func NewCrossSlotGen(seed uint64, tags ...string) *CrossSlotGen {
	return &CrossSlotGen{rnd: rand.New(rand.NewPCG(seed, 0)), tags: tags}
}

// Prepare returns the commands that create the consumer groups. They must run first.
func (g *CrossSlotGen) Prepare() (lines []string) {
	for _, tag := range g.tags {
		for i := range groupsPerStream {
			lines = append(lines, fmt.Sprintf("XGROUP CREATE %ss g%d $ MKSTREAM", tag, i))
		}
	}
	return lines
}

// Pick returns a random number in [0, n).
func (g *CrossSlotGen) Pick(n int) int { return g.rnd.IntN(n) }

func (g *CrossSlotGen) pick(words ...string) string { return words[g.rnd.IntN(len(words))] }

func (g *CrossSlotGen) key(kind string) string { return g.pick(g.tags...) + kind }

func (g *CrossSlotGen) keys(kind string) (keys string, n int) {
	for n = 1; n < 4 && g.rnd.IntN(4) > 0; n++ {
		keys += g.key(kind) + " "
	}
	return keys + g.key(kind), n
}

// Next returns the next command, which can block only if mayWait is set.
func (g *CrossSlotGen) Next(mayWait bool) string {
	if len(g.queued) > 1 || len(g.queued) > 0 && mayWait {
		next := g.queued[0]
		g.queued = g.queued[1:]
		return next
	}
	if mayWait && g.rnd.IntN(2) == 0 {
		return g.blockingCommand()
	}
	g.id++
	switch g.rnd.IntN(12) {
	case 0, 1, 2, 3:
		return g.pick("RPUSH ", "LPUSH ") + g.key("l") + fmt.Sprint(" ", g.id)
	case 4, 5, 6:
		return fmt.Sprint("ZADD ", g.key("z"), " ", g.rnd.IntN(3), " ", g.id)
	case 7, 8:
		return fmt.Sprint("XADD ", g.key("s"), " ", g.id, "-1 f v")
	case 9:
		return g.pick("LPOP "+g.key("l"), "ZPOPMIN "+g.key("z"), "DEL "+g.key("l"))
	case 10:
		return g.pick("LRANGE ", "LRANGE ", "LRANGE ") + g.key("l") + " 0 -1"
	default:
		return "ZRANGE " + g.key("z") + " 0 -1"
	}
}

func (g *CrossSlotGen) blockingCommand() string {
	timeout := g.pick("0", "10000000")
	switch g.rnd.IntN(9) {
	case 8:
		return g.pick("BRPOPLPUSH "+g.key("l")+" "+g.key("l"), "BLMOVE "+g.key("l")+" "+g.key("l")+" LEFT "+g.pick("LEFT", "RIGHT")) + " " + timeout
	case 0, 1:
		keys, _ := g.keys("l")
		return g.pick("BLPOP ", "BRPOP ") + keys + " " + timeout
	case 2:
		keys, n := g.keys("l")
		return fmt.Sprint("BLMPOP ", timeout, " ", n, " ", keys, " ", g.pick("LEFT", "RIGHT"), g.pick("", " COUNT 2"))
	case 3:
		keys, _ := g.keys("z")
		return g.pick("BZPOPMIN ", "BZPOPMAX ") + keys + " " + timeout
	case 4:
		keys, n := g.keys("z")
		return fmt.Sprint("BZMPOP ", timeout, " ", n, " ", keys, " ", g.pick("MIN", "MAX"), g.pick("", " COUNT 2"))
	case 5:
		keys, n := g.keys("s")
		return "XREAD" + g.pick("", " COUNT 1") + " BLOCK " + timeout + " STREAMS " + keys + strings.Repeat(" $", n)
	default:
		keys, n := g.keys("s")
		g.group = (g.group + 1) % groupsPerStream
		for key := range strings.FieldsSeq(keys) {
			g.queued = append(g.queued, fmt.Sprint("XGROUP SETID ", key, " g", g.group, " $"))
		}
		g.queued = append(g.queued, fmt.Sprint("XREADGROUP GROUP g", g.group, " me BLOCK ", timeout, " STREAMS ", keys, strings.Repeat(" >", n)))
		return g.Next(false)
	}
}
