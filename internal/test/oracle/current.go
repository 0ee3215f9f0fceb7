package oracle

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// This file generates the commands of Redis 8 and Valkey 9, except those for streams. Each family also creates its own
// data, with commands whose replies are the same in all versions.

// CompareCurrent is [Compare] for a reply of Redis 8 or Valkey 9: it accepts no difference between versions.
func CompareCurrent(args [][]byte, want, got []byte) string {
	want = bytes.Replace(want, []byte("args calling command"), []byte("args calling Redis command"), 1) // Valkey's text
	if isCommand(args, "xinfo") {
		want = withZeroLags(want, got)
	}
	if normalize(args, want) == normalize(args, got) || sameTTL(args, want, got) || sameDistances(args, want, got) || sameStreams(args, want, got) {
		return ""
	}
	return mismatch(args, want, got)
}

var redis8Templates = []template{
	{weight: 5, fn: func(g *Gen) []string { return []string{"set", g.fewKeys(), g.pick(g.comparedValue(), g.value())} }, exact: true},
	{weight: 3, fn: genRead, exact: true},
	{weight: 1, fn: func(g *Gen) []string { return []string{"sadd", g.fewKeys(), "m1"} }, exact: true},
	{weight: 8, fn: genSetIf, keepArgs: true},
	{weight: 4, fn: func(g *Gen) []string { return append([]string{"delex", g.fewKeys()}, g.comparison(true)...) }},
	{weight: 1, fn: func(g *Gen) []string { return []string{"delex", g.fewKeys()} }},
	{weight: 2, fn: func(g *Gen) []string { return []string{"digest", g.fewKeys()} }},
	{weight: 5, fn: genMsetex, keepArgs: true},
	{weight: 12, fn: genIncrex, keepArgs: true},
	{weight: 4, fn: func(g *Gen) []string {
		return append([]string{"bitop", g.pick("DIFF", "diff1", "andor", "one"), g.key()}, g.some(4, g.fewKeys)...)
	}},
	{weight: 3, fn: genSmallZadd, exact: true},
	{weight: 4, fn: genAggregateCount, keepArgs: true},
}

var valkey9Templates = []template{
	{weight: 5, fn: func(g *Gen) []string { return []string{"set", g.fewKeys(), g.comparedValue()} }, exact: true},
	{weight: 2, fn: func(g *Gen) []string { return []string{"del", g.fewKeys(), g.hashKey()} }, exact: true},
	{weight: 4, fn: func(g *Gen) []string { return []string{"delifeq", g.fewKeys(), g.comparedValue()} }},
	{weight: 3, fn: func(g *Gen) []string { return []string{"bitcount", g.fewKeys(), g.pick(g.index(), "0", "1", "-1")} }, exact: true},
	{weight: 5, fn: genHsetexIf, exact: true},
	{weight: 2, fn: genSmallZadd, exact: true},
	{weight: 3, fn: func(g *Gen) []string {
		return g.shuffled([]string{"zscan", g.scoredKey(), "0"}, []string{"COUNT", "1000000"}, []string{"NOSCORES"},
			g.sometimes(2, "MATCH", g.pick("m[1-3]", "noscores")), g.sometimes(10, g.pick("noscores", "x")))
	}, exact: true},
	{weight: 4, fn: func(g *Gen) []string {
		return append(append([]string{"geoadd", placesKey}, g.pointNear(g.region())...), g.geoMember())
	}, exact: true},
	{weight: 8, fn: genPolygonSearch, exact: true},
	{weight: 1, fn: func(g *Gen) []string { return []string{"zrange", g.pick("{b}2", distances), "0", "-1", "withscores"} }, exact: true},
}

// farHashExpiryTemplates are hashExpiryTemplates with times at which two servers agree.
var farHashExpiryTemplates = []template{
	{weight: 5, fn: genHset},
	{weight: 1, fn: func(g *Gen) []string { return []string{"hincrby", g.hashKey(), g.field(), "1"} }},
	{weight: 2, fn: func(g *Gen) []string { return []string{g.pick("hgetall", "hlen", "del", "incr"), g.hashKey()} }},
	{weight: 8, fn: func(g *Gen) []string {
		name := g.pick("httl", "hpttl", "hexpiretime", "hpexpiretime", "hpersist", "hpersist", "hgetdel")
		return append([]string{name, g.hashKey()}, g.fieldsClause(false)...)
	}},
	{weight: 8, fn: func(g *Gen) []string {
		expiry := g.anyExpiry()
		name := map[string]string{"EX": "hexpire", "PX": "hpexpire", "EXAT": "hexpireat", "PXAT": "hpexpireat"}[expiry[0]]
		return g.shuffled([]string{name, g.hashKey(), expiry[1]}, g.fieldsClause(false),
			g.sometimes(2, g.pick("NX", "XX", "GT", "lt")), g.sometimes(10, g.pick("NX", "GT", "FIELDS", "x")))
	}, keepArgs: true},
	{weight: 4, fn: func(g *Gen) []string {
		return g.shuffled([]string{"hgetex", g.hashKey()}, g.fieldsClause(false), g.sometimes(2, g.anyExpiry()...),
			g.sometimes(4, "PERSIST"), g.sometimes(15, g.pick("KEEPTTL", "FNX", "EX", "FIELDS")))
	}, keepArgs: true},
	{weight: 6, fn: func(g *Gen) []string {
		return g.shuffled([]string{"hsetex", g.hashKey()}, g.fieldsClause(true), g.sometimes(2, g.anyExpiry()...),
			g.sometimes(4, "KEEPTTL"), g.sometimes(3, g.pick("FNX", "fxx")), g.sometimes(15, g.pick("PERSIST", "FNX", "EX", "FIELDS")))
	}, keepArgs: true},
}

// fewKeys returns one of a few keys in different slots.
func (g *Gen) fewKeys() string { return g.pick("{a}1", "{a}2", "{b}1", "key", "n1") }

func (g *Gen) scoredKey() string {
	return g.pick("{a}3", "{a}3", "{b}2", "{b}2", "n2", "n2", g.fewKeys())
}

// sometimes returns words once in n calls, and otherwise nothing.
func (g *Gen) sometimes(n int, words ...string) []string {
	if g.oneIn(n) {
		return words
	}
	return nil
}

// some returns between 1 and most words.
func (g *Gen) some(most int, word func() string) (words []string) {
	for range 1 + g.rnd.IntN(most) {
		words = append(words, word())
	}
	return words
}

// shuffled appends the options to words in a random order.
func (g *Gen) shuffled(words []string, options ...[]string) []string {
	g.rnd.Shuffle(len(options), func(i, j int) { options[i], options[j] = options[j], options[i] })
	return append(words, slices.Concat(options...)...)
}

// anyExpiry returns an expiry option with a distant, past or invalid time.
func (g *Gen) anyExpiry() []string {
	return [][]string{{"EX", g.ttl(1)}, {"PX", g.ttl(1000)}, {"EXAT", g.timestamp(1)}, {"PXAT", g.timestamp(1000)}}[g.rnd.IntN(4)]
}

func (g *Gen) comparedValue() string { return g.pick("7", "7", "get", "") }

// comparison returns a condition that often holds for a comparedValue.
func (g *Gen) comparison(badDigests bool) []string {
	switch {
	case g.oneIn(2):
		return []string{g.pick("IFEQ", "ifne"), g.comparedValue()}
	case badDigests && g.oneIn(8):
		return []string{g.pick("IFDEQ", "IFDNE"), g.pick("", "abc", "00000000000000000")}
	}
	return []string{g.pick("ifdeq", "IFDNE"), g.pick("06eed105b82285fa", "06EED105B82285FA", "2d06800538d394c2", "not a hex number")}
}

func genRead(g *Gen) []string {
	return []string{g.pick("get", "get", "ttl", "ttl", "type"), g.fewKeys()}
}

func genSetIf(g *Gen) []string {
	get := g.sometimes(3, "GET") // with GET and a bad digest, Redis 8.8 sends two replies
	words := g.shuffled([]string{"set", g.fewKeys(), g.comparedValue()}, get, g.comparison(get == nil),
		g.sometimes(2, g.expiry("KEEPTTL")...), g.sometimes(10, g.comparison(false)...), g.sometimes(15, g.pick("NX", "XX")))
	return append(words, g.sometimes(30, "IFEQ")...)
}

func genMsetex(g *Gen) []string {
	n := 1 + g.rnd.IntN(4)
	words := []string{"msetex", strconv.Itoa(n)}
	if g.oneIn(12) {
		words[1] = g.pick("0", "-1", "x", "1", "9", "2147483647", "2147483648", "9223372036854775807")
	}
	for range n {
		words = append(words, g.pick(g.fewKeys(), g.fewKeys(), g.key()), g.comparedValue())
	}
	return g.shuffled(words, g.sometimes(2, g.pick("NX", "xx")), g.sometimes(2, g.expiry("KEEPTTL")...),
		g.sometimes(12, g.pick("NX", "GET", "PERSIST", "KEEPTTL", "EX", "IFEQ")))
}

func genIncrex(g *Gen) []string {
	number, by := g.integer, g.sometimes(2, "BYINT", g.integer())
	if g.oneIn(3) {
		number, by = g.float, []string{"byfloat", g.float()}
	}
	expiry := g.sometimes(4, "PERSIST")
	if g.oneIn(2) {
		expiry = append(g.anyExpiry(), g.sometimes(3, "ENX")...)
	}
	return g.shuffled([]string{"increx", g.fewKeys()}, by, expiry,
		g.sometimes(3, "LBOUND", number()), g.sometimes(3, "ubound", number()), g.sometimes(2, "SATURATE"),
		g.sometimes(12, g.pick("ENX", "PERSIST", "SATURATE", "BYINT", "LBOUND", "EX", "KEEPTTL")))
}

func genSmallZadd(g *Gen) []string {
	return []string{"zadd", g.scoredKey(), g.pick("0", "2.5", "-3", "inf"), "m" + strconv.Itoa(g.rnd.IntN(5))}
}

func genAggregateCount(g *Gen) []string {
	words, scores := []string{g.pick("zunion", "zinter")}, []string{"WITHSCORES"}
	if g.oneIn(2) {
		words, scores = []string{words[0] + "store", g.scoredKey()}, nil
	}
	keys, weights := g.some(3, g.scoredKey), []string{"WEIGHTS"}
	for range keys {
		weights = append(weights, g.pick("1", "2", "-1", "0", "0.5", "inf"))
	}
	words = append(append(words, strconv.Itoa(len(keys))), keys...)
	return g.shuffled(words, scores, g.sometimes(2, weights...), []string{"AGGREGATE", g.pick("COUNT", "count")})
}

func genHsetexIf(g *Gen) []string {
	words := g.shuffled([]string{"hsetex", g.hashKey()}, []string{g.pick("NX", "xx")}, g.sometimes(10, "XX"),
		g.sometimes(3, g.pick("FNX", "FXX")), g.sometimes(2, "EX", strconv.FormatInt(g.farSeconds(), 10)))
	return append(words, "FIELDS", "1", g.field(), g.fieldValue())
}

const placesKey = "places"

// region returns a longitude, a latitude and a size, in degrees.
func (g *Gen) region() [3]float64 {
	return [][3]float64{{13, 38, 0.01}, {13, 38, 5}, {0, 0, 100}, {179, -70, 3}}[g.rnd.IntN(4)]
}

func (g *Gen) pointNear(region [3]float64) []string {
	near := func(i int) float64 { return region[i] + (g.rnd.Float64()-.5)*region[2] }
	return []string{fmt.Sprintf("%.6f", math.Min(180, near(0))), fmt.Sprintf("%.6f", near(1))}
}

func genPolygonSearch(g *Gen) []string {
	n, region := 3+g.rnd.IntN(12), g.region()
	polygon := []string{"BYPOLYGON", strconv.Itoa(n)}
	for range n {
		polygon = append(polygon, g.pointNear(region)...)
	}
	if g.oneIn(10) {
		polygon[g.rnd.IntN(3)+1] = g.pick("x", "2", "-1", "200", "4294967299")
	}
	key := placesKey
	if g.oneIn(10) {
		key = g.fewKeys()
	}
	words, extra := []string{"geosearch", key}, g.some(2, func() string { return g.pick("WITHDIST", "WITHHASH", "WITHCOORD") })
	switch g.rnd.IntN(6) {
	case 0:
		words, extra = []string{"geosearchstore", "{b}2", key}, nil
	case 1:
		words, extra = []string{"geosearchstore", distances, key}, []string{"STOREDIST"}
	}
	conflict := strings.Fields(g.pick("FROMLONLAT 1 1", "BYRADIUS 1 m", "BYBOX 1 1 m"))
	return g.searchOptions(g.shuffled(words, polygon, extra, g.sometimes(15, conflict...)), false)
}
