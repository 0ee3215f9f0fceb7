package oracle

import (
	"slices"
	"strconv"
	"strings"
)

// sortTemplates generate SORT and its input. All keys share a hash tag, as BY and GET patterns require.
//
// The input has no zero bytes, at which Redis's locale comparison stops. Nor does it have numbers that overflow a
// double, after which Redis may reject valid ones. Other families produce those, so they disable numeric sorting.
var sortTemplates = []template{
	{weight: 30, fn: genSort, exact: true},
	{weight: 4, exact: true, fn: func(g *Gen) []string {
		return append([]string{g.pick("rpush", "lpush"), g.numbered("{s}list")}, g.sortElems(6)...)
	}},
	{weight: 4, exact: true, fn: func(g *Gen) []string { return append([]string{"sadd", g.numbered("{s}set")}, g.sortElems(6)...) }},
	{weight: 4, exact: true, fn: func(g *Gen) []string {
		words := []string{"zadd", g.numbered("{s}zset")}
		for _, e := range g.sortElems(6) {
			words = append(words, strconv.Itoa(g.rnd.IntN(9)-4), e)
		}
		return words
	}},
	{weight: 8, exact: true, fn: func(g *Gen) []string { return []string{"set", "{s}w_" + g.sortElem(), g.sortWeight()} }},
	{weight: 8, exact: true, fn: func(g *Gen) []string {
		return []string{"hset", "{s}h_" + g.sortElem(), g.pick("f", "weight", "->", "f"), g.sortWeight()}
	}},
	{weight: 2, fn: func(g *Gen) []string {
		return []string{"del", g.pick("{s}w_", "{s}h_") + g.sortElem(), g.sortKey(g.pick("list", "set", "zset", "dest"))}
	}},
	{weight: 3, fn: func(g *Gen) []string { return []string{"lrange", g.sortKey("dest"), "0", "-1"} }},
	{weight: 1, fn: func(g *Gen) []string { return []string{"type", g.sortKey(g.pick("list", "set", "zset", "dest"))} }},
}

var sortNormalizers = map[string]normalizer{"sort": normalSort, "sort_ro": normalSort}

// sortForm holds the options that affect the order of a SORT reply.
type sortForm struct {
	unordered    bool // unsorted or tied elements come in hash table order
	store, limit bool
	get          int // number of GET patterns
}

func sortFormOf(args [][]byte) (f sortForm) {
	by, given, alpha := "", false, false
	for i := 2; i < len(args); i++ {
		switch strings.ToLower(string(args[i])) {
		case "by":
			by, given = string(args[min(i+1, len(args)-1)]), true
			i++
		case "get":
			f.get++
			i++
		case "limit":
			f.limit = true
			i += 2
		case "store":
			f.store = true
			i++
		case "alpha":
			alpha = true
		}
	}
	list, star := strings.HasPrefix(string(args[1]), "{s}list"), strings.Contains(by, "*")
	f.unordered = given && (star && alpha && !list || !star && strings.HasPrefix(string(args[1]), "{s}set"))
	return f
}

// TruncatesUnpredictably reports whether a script sees an arbitrary part of a SORT reply: the order is unspecified, and
// the Lua array ends at the first nil from a GET pattern.
func TruncatesUnpredictably(args [][]byte) bool {
	if len(args) < 2 || !isCommand(args, "sort") && !isCommand(args, "sort_ro") {
		return false
	}
	f := sortFormOf(args)
	return f.unordered && f.get > 0
}

// normalSort ignores an unspecified order. With LIMIT, only the number of such elements is comparable.
func normalSort(args [][]byte, reply []byte) string {
	f := sortFormOf(args)
	switch {
	case !f.unordered || f.store:
		return string(reply)
	case f.limit:
		return strconv.Itoa(len(elements(reply)))
	}
	var groups []string
	for group := range slices.Chunk(elements(reply), max(f.get, 1)) {
		groups = append(groups, strings.Join(group, ""))
	}
	return strings.Join(sorted(groups), "")
}

func (g *Gen) numbered(kind string) string { return kind + strconv.Itoa(1+g.rnd.IntN(3)) }

// sortKey returns a key that usually has the given type. Source lists always have "list" in their name.
func (g *Gen) sortKey(kind string) string {
	if g.oneIn(60) {
		return g.pick("{s}w_1", "{s}list1", "{s}zset1", "{s}h_2", "{s}dest1")
	}
	return g.numbered("{s}" + kind)
}

func (g *Gen) sortElem() string {
	if g.oneIn(80) {
		return g.pick("abc", "ab", "nan", "Z", "\xff", "b c")
	}
	if g.oneIn(12) {
		return g.pick("", "-0", "1.5", "1e3", "inf", "-inf", "0x1p3", " 7", "007")
	}
	return strconv.Itoa(g.rnd.IntN(30) - 5)
}

func (g *Gen) sortElems(n int) []string {
	var list []string
	for range 1 + g.rnd.IntN(n) {
		list = append(list, g.sortElem())
	}
	return list
}

// sortWeight returns a value for a BY key. There are few values, so that ties occur.
func (g *Gen) sortWeight() string {
	if g.oneIn(25) {
		return g.pick("", "a", "b", "1.5", "-2e1", "nan", "1 ", "inf")
	}
	return strconv.Itoa(g.rnd.IntN(8))
}

func (g *Gen) sortPattern() string {
	if g.oneIn(20) {
		return g.pick("{s}w_", "{s}h_*->", "{s}*", "{s}h_*->f->", "{s}w_*x", "{s}->*", "#x", "")
	}
	return g.pick("{s}w_*", "{s}w_*", "{s}h_*->f", "{s}h_*->weight", "{s}h_*->->")
}

func genSort(g *Gen) []string {
	words := []string{g.pick("sort", "sort", "SORT"), g.sortKey(g.pick("list", "set", "zset"))}
	stores := g.oneIn(4)
	if !stores && g.oneIn(3) {
		words[0] = "sort_ro"
		stores = g.oneIn(30)
	}
	others := len(g.opt.Families) > 1
	alpha := others || g.oneIn(2)
	if g.oneIn(2) {
		pattern := g.pick("nosort", g.sortPattern(), g.sortPattern())
		// equal elements would be stored in the order of a hash table
		if stores && !strings.HasPrefix(words[1], "{s}list") {
			if others {
				pattern = "nosort"
			}
			alpha = false
		}
		words = append(words, g.pick("BY", "by"), pattern)
	}
	if g.oneIn(3) {
		words = append(words, g.pick("LIMIT", "limit"), g.pick("0", "1", "2", "5", "-1", "100", "9223372036854775807", "x"),
			g.pick("0", "1", "2", "5", "10", "-1", "-7", "100", "9223372036854775807", "x"))
	}
	for g.oneIn(3) {
		words = append(words, g.pick("GET", "get"), g.pick("#", g.sortPattern(), g.sortPattern()))
	}
	if g.oneIn(2) {
		words = append(words, g.pick("ASC", "DESC", "desc"))
	}
	if alpha {
		words = append(words, g.pick("ALPHA", "alpha"))
	}
	if stores {
		words = append(words, g.pick("STORE", "store"), g.sortKey("dest"))
	}
	if g.oneIn(40) {
		words = append(words, g.pick("BY", "GET", "LIMIT", "x"))
	}
	return words
}
