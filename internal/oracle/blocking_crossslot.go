package oracle

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// CrossSlotGen generates blocking commands whose keys span slots, and the writes that wake them. It avoids the cases in
// which a cluster differs from a single server: keys keep their types, a push has one element, and no two clients block
// on the same consumer group.
type Apart struct {
	rnd    *rand.Rand
	tags   []string
	id     int      // ID of the last entry
	group  int      // most recently used consumer group
	follow []string // next commands, of which the last blocks
}

// groupsPerStream is large enough that no group is reused while a client is still blocked on it.
const apartGroups = 64

// NewCrossSlotGen returns a generator for the given hash tags.
func NewApart(seed uint64, tags ...string) *Apart {
	return &Apart{rnd: rand.New(rand.NewPCG(seed, 0)), tags: tags}
}

// Prepare returns the commands that create the consumer groups. They must run first.
func (a *Apart) Prepare() (lines []string) {
	for _, tag := range a.tags {
		for i := range apartGroups {
			lines = append(lines, fmt.Sprintf("XGROUP CREATE %ss g%d $ MKSTREAM", tag, i))
		}
	}
	return lines
}

// Pick returns a random number in [0, n).
func (a *Apart) Pick(n int) int { return a.rnd.IntN(n) }

func (a *Apart) pick(words ...string) string { return words[a.rnd.IntN(len(words))] }

func (a *Apart) key(kind string) string { return a.pick(a.tags...) + kind }

func (a *Apart) keys(kind string) (keys string, n int) {
	for n = 1; n < 4 && a.rnd.IntN(4) > 0; n++ {
		keys += a.key(kind) + " "
	}
	return keys + a.key(kind), n
}

// Next returns the next command, which can block only if mayWait is set.
func (a *Apart) Next(mayWait bool) string {
	if len(a.follow) > 1 || len(a.follow) > 0 && mayWait {
		next := a.follow[0]
		a.follow = a.follow[1:]
		return next
	}
	if mayWait && a.rnd.IntN(2) == 0 {
		return a.wait()
	}
	a.id++
	switch a.rnd.IntN(12) {
	case 0, 1, 2, 3:
		return a.pick("RPUSH ", "LPUSH ") + a.key("l") + fmt.Sprint(" ", a.id)
	case 4, 5, 6:
		return fmt.Sprint("ZADD ", a.key("z"), " ", a.rnd.IntN(3), " ", a.id)
	case 7, 8:
		return fmt.Sprint("XADD ", a.key("s"), " ", a.id, "-1 f v")
	case 9:
		return a.pick("LPOP "+a.key("l"), "ZPOPMIN "+a.key("z"), "DEL "+a.key("l"))
	case 10:
		return a.pick("LRANGE ", "LRANGE ", "LRANGE ") + a.key("l") + " 0 -1"
	default:
		return "ZRANGE " + a.key("z") + " 0 -1"
	}
}

func (a *Apart) wait() string {
	timeout := a.pick("0", "10000000")
	switch a.rnd.IntN(9) {
	case 8:
		return a.pick("BRPOPLPUSH "+a.key("l")+" "+a.key("l"), "BLMOVE "+a.key("l")+" "+a.key("l")+" LEFT "+a.pick("LEFT", "RIGHT")) + " " + timeout
	case 0, 1:
		keys, _ := a.keys("l")
		return a.pick("BLPOP ", "BRPOP ") + keys + " " + timeout
	case 2:
		keys, n := a.keys("l")
		return fmt.Sprint("BLMPOP ", timeout, " ", n, " ", keys, " ", a.pick("LEFT", "RIGHT"), a.pick("", " COUNT 2"))
	case 3:
		keys, _ := a.keys("z")
		return a.pick("BZPOPMIN ", "BZPOPMAX ") + keys + " " + timeout
	case 4:
		keys, n := a.keys("z")
		return fmt.Sprint("BZMPOP ", timeout, " ", n, " ", keys, " ", a.pick("MIN", "MAX"), a.pick("", " COUNT 2"))
	case 5:
		keys, n := a.keys("s")
		return "XREAD" + a.pick("", " COUNT 1") + " BLOCK " + timeout + " STREAMS " + keys + strings.Repeat(" $", n)
	default:
		keys, n := a.keys("s")
		a.group = (a.group + 1) % apartGroups
		for key := range strings.FieldsSeq(keys) {
			a.follow = append(a.follow, fmt.Sprint("XGROUP SETID ", key, " g", a.group, " $"))
		}
		a.follow = append(a.follow, fmt.Sprint("XREADGROUP GROUP g", a.group, " me BLOCK ", timeout, " STREAMS ", keys, strings.Repeat(" >", n)))
		return a.Next(false)
	}
}
