package oracle

import (
	"fmt"
	"strconv"
)

// stream returns a non-blocking stream command.
func (g *BlockingGen) stream() string {
	key := g.streamKey()
	switch g.rnd.IntN(24) {
	case 0, 1, 2, 3, 4, 5, 6, 7, 8, 9:
		return "XADD " + key + g.pick("", "", "", "", "", " NOMKSTREAM") + g.trim() + " " + g.addID() + " f " + g.pick("x", "y", "z")
	case 10:
		return "XDEL " + key + " " + g.id()
	case 11:
		return g.pick("XTRIM "+key+" MAXLEN "+g.pick("0", "1", "2"), "XSETID "+key+" 5-"+strconv.Itoa(g.rnd.IntN(60)))
	case 12, 13, 14, 15, 16, 17:
		return "XGROUP CREATE " + key + " " + g.group() + " " + g.pick("$", "$", "0", g.id()) + g.pick("", " MKSTREAM", " MKSTREAM", " MKSTREAM")
	case 18:
		return "XGROUP DESTROY " + key + " " + g.group()
	case 19:
		return "XGROUP SETID " + key + " " + g.group() + " " + g.pick("0", "$", g.id())
	case 20:
		return "XGROUP " + g.pick("CREATECONSUMER ", "DELCONSUMER ") + key + " " + g.group() + " " + g.consumer()
	case 21:
		return g.pick("XACK "+key+" "+g.group()+" "+g.id(), "XCLAIM "+key+" "+g.group()+" "+g.consumer()+" 0 "+g.id()+" JUSTID",
			"XAUTOCLAIM "+key+" "+g.group()+" "+g.consumer()+" 0 0 JUSTID")
	case 22:
		return g.readStreams(false)
	default:
		return g.pick("XRANGE "+key+" - +", "XINFO GROUPS "+key, "XPENDING "+key+" "+g.group(), "XLEN "+key)
	}
}

func (g *BlockingGen) trim() string {
	if g.oneIn(8) {
		return " MAXLEN " + g.pick("0", "1", "3", "~ 5")
	}
	return ""
}

// addID usually returns an auto-incremented ID, so that most XADDs succeed.
func (g *BlockingGen) addID() string {
	if g.oneIn(15) {
		return g.pick("5", "x", "0-0", g.id(), g.id())
	}
	return "5-*"
}

// id returns an ID that many streams have or will soon have.
func (g *BlockingGen) id() string {
	return "5-" + strconv.Itoa(g.rnd.IntN(1+g.rnd.IntN(30)))
}

func (g *BlockingGen) group() string    { return g.pick("g", "g", "g", "g", "g", "h") }
func (g *BlockingGen) consumer() string { return g.pick("alice", "alice", "bob", "carol") }

// readStreams returns an XREAD or XREADGROUP, with BLOCK if wait is set.
func (g *BlockingGen) readStreams(wait bool) string {
	ofGroup := g.oneIn(2)
	s, id := "XREAD", func() string {
		if g.oneIn(12) {
			return g.pick("5", "6-0", ">", "x")
		}
		return g.pick("$", "$", "$", "0", g.id())
	}
	if ofGroup {
		s, id = fmt.Sprintf("XREADGROUP GROUP %s %s", g.group(), g.consumer()), func() string {
			if g.oneIn(12) {
				return g.pick("0", "$", g.id())
			}
			return ">"
		}
	}
	options := []string{g.pick("", "", " COUNT 1", " COUNT 2", " COUNT 0", " COUNT -1")}
	if wait {
		options = append(options, " BLOCK "+g.timeout())
	}
	if ofGroup && g.oneIn(3) || g.oneIn(60) {
		options = append(options, " NOACK")
	}
	g.rnd.Shuffle(len(options), func(i, j int) { options[i], options[j] = options[j], options[i] })
	for _, o := range options {
		s += o
	}
	s += " STREAMS"
	n := 1
	for g.oneIn(3) {
		n++
	}
	for range n {
		s += " " + g.streamKey()
	}
	for range n {
		s += " " + id()
	}
	return s
}
