package oracle

import "strconv"

// hllTemplates add many elements at once only to hllKeys. Other keys may be corrupt and get one at a time, because
// Redis keeps the partial result of a PFADD that detects corruption.
var hllTemplates = []template{
	{weight: 12, fn: func(g *Gen) []string { return g.elements(g.rnd.IntN(4)) }, keepArgs: true},
	{weight: 4, fn: func(g *Gen) []string { return g.elements(200 + g.rnd.IntN(500)) }, keepArgs: true},
	{weight: 10, fn: func(g *Gen) []string {
		words := []string{"pfadd", g.key(), g.element()}
		return words[:len(words)-g.rnd.IntN(4)/3]
	}, keepArgs: true},
	{weight: 10, fn: func(g *Gen) []string { return []string{"pfcount", g.anyHLL()} }},
	{weight: 6, fn: func(g *Gen) []string {
		words := []string{"pfcount", g.anyHLL(), g.anyHLL()}
		if g.oneIn(3) {
			words = append(words, g.anyHLL(), g.anyHLL())
		}
		return words
	}},
	{weight: 8, fn: genPfmerge, oneSlot: true},
	{weight: 4, fn: func(g *Gen) []string {
		return []string{"pfdebug", g.pick("ENCODING", "encoding", "decode", "decode", "GETREG", "todense", "nosuch"), g.anyHLL()}
	}},
	{weight: 12, fn: func(g *Gen) []string { return []string{g.pick("get", "get", "dump", "strlen"), g.anyHLL()} }},
	{weight: 3, fn: func(g *Gen) []string { return []string{"object", "encoding", g.anyHLL()} }},
	{weight: 3, fn: func(g *Gen) []string { return []string{"del", g.anyHLL()} }},
	{weight: 2, fn: func(g *Gen) []string { return []string{"expire", g.anyHLL(), g.ttl(1)} }},
	{weight: 1, fn: func(g *Gen) []string { return []string{"lpush", g.key(), "7"} }},
	{weight: 5, fn: func(g *Gen) []string { return []string{"set", g.key(), g.pick(sketches...)} }, keepArgs: true},
	{weight: 3, fn: func(g *Gen) []string {
		return []string{"append", g.pick(g.key(), shortKey), g.pick(moreRegisters...)}
	}, keepArgs: true},
	{weight: 2, fn: func(g *Gen) []string {
		return []string{"setrange", g.key(), g.pick("0", "4", "5", "8", "15"), g.pick("\x00", "\x01", "\x02", "\x80", "\xff")}
	}, keepArgs: true},
	{weight: 2, fn: func(g *Gen) []string { return []string{"set", shortKey, g.pick(shortSketches...)} }, keepArgs: true},
	{weight: 3, fn: func(g *Gen) []string { return []string{"pfadd", shortKey, g.element()} }, keepArgs: true},
}

// hllKeys hold only valid HyperLogLogs.
var hllKeys = []string{"{a}h1", "{a}h2", "{a}h3", "{b}h1"}

// shortKey holds sketches with too few registers. None ends in a truncated opcode, which Redis reads past.
const shortKey = "short"

var shortSketches = []string{sketchHead, sketchHead + "\x60\x00", sketchHead + "\x40\x00\x84\x7f\x00"}

// longSketch has one register too many.
const longSketch = sketchHead + "\x7f\xff\x00"

var moreRegisters = []string{"\x00", "\x84", "\x7f\xff", "\x00\x40\x00"}

const sketchHead = "HYLL\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x80"

// sketches are edge cases of the encoding: empty, sparse, with mergeable runs, too long, and with invalid headers.
var sketches = []string{
	sketchHead + "\x7f\xff",
	"HYLL\x01abc\x05\x00\x00\x00\x00\x00\x00\x00\x7f\xff",
	sketchHead + "\x5f\xff\x84\x3e\x5f\xbf",
	sketchHead + "\x80\x80\x80\x80\x84\x84\x87\x87\x7f\xef",
	sketchHead + "\x00\x00\x40\x00\x00\x7f\xfb",
	sketchHead + "\xff\xfe\x00\xfd\x7f\xf5",
	longSketch,
	sketchHead[:15],
	"HYLL\x00" + sketchHead[5:],
	"HYLL\x02" + sketchHead[5:] + "\x7f\xff",
	"hyll" + sketchHead[4:] + "\x7f\xff",
	"12345",
}

func (g *Gen) hllKey() string { return g.pick(hllKeys...) }

func (g *Gen) anyHLL() string {
	switch g.rnd.IntN(16) {
	case 0:
		return shortKey
	case 1, 2, 3, 4, 5, 6, 7:
		return g.key()
	}
	return g.hllKey()
}

func (g *Gen) element() string {
	if g.oneIn(10) {
		return g.value()
	}
	return strconv.Itoa(g.rnd.IntN(1 << (3 + g.rnd.IntN(20))))
}

func (g *Gen) elements(n int) []string {
	words := []string{"pfadd", g.hllKey()}
	for range n {
		words = append(words, g.element())
	}
	return words
}

func genPfmerge(g *Gen) []string {
	words := []string{"pfmerge", g.key()}
	if g.oneIn(2) {
		words[1] = g.hllKey()
	}
	for range g.rnd.IntN(4) {
		source := g.sameSlotKey(words[1])
		if len(source) > 2 && source[:3] == "{a}" && g.oneIn(2) {
			source = g.pick("{a}h1", "{a}h2", "{a}h3")
		}
		words = append(words, source)
	}
	return words
}
