package oracle

import (
	"strconv"
	"strings"
)

// setTemplates use SPOP only to remove every member or none, so that two servers do not diverge.
var setTemplates = []template{
	{weight: 20, fn: func(g *Gen) []string { return g.members("sadd") }},
	{weight: 4, fn: genSaddMany},
	{weight: 14, fn: func(g *Gen) []string { return g.members("srem") }},
	{weight: 4, fn: func(g *Gen) []string { return []string{"sismember", g.setKey(), g.member()} }},
	{weight: 3, fn: func(g *Gen) []string { return g.members("smismember") }},
	{weight: 4, fn: func(g *Gen) []string { return []string{"smembers", g.setKey()} }},
	{weight: 3, fn: func(g *Gen) []string { return []string{"scard", g.setKey()} }},
	{weight: 1, fn: func(g *Gen) []string {
		return []string{"spop", g.setKey(), g.pick("1000000", "0", "-1", "x", "9223372036854775807", "9223372036854775808", "1.5", "")}
	}, exact: true},
	{weight: 3, fn: genSrandmember},
	{weight: 32, fn: genSmove, oneSlot: true},
	{weight: 8, fn: func(g *Gen) []string { return g.nearKeys(g.pick("sinter", "sunion", "sdiff")) }, oneSlot: true},
	{weight: 14, fn: func(g *Gen) []string {
		return g.nearKeys(g.pick("sinterstore", "sunionstore", "sdiffstore"))
	}, oneSlot: true},
	{weight: 4, fn: genSintercard, oneSlot: true},
	{weight: 3, fn: genSscan},
	{weight: 2, fn: genSetRestore},
}

// popTemplates remove random members.
var popTemplates = []template{
	{weight: 3, fn: func(g *Gen) []string { return []string{"spop", g.setKey()} }},
	{weight: 4, fn: func(g *Gen) []string { return []string{"spop", g.setKey(), strconv.Itoa(g.rnd.IntN(20))} }},
	{weight: 1, fn: func(g *Gen) []string { return []string{"spop", g.setKey(), strconv.Itoa(g.rnd.IntN(700))} }},
}

// setPayload is the RDB type of a hash table set.
const setPayload = 2

var setNormalizers = map[string]normalizer{
	"smembers": anyOrder, "sinter": anyOrder, "sunion": anyOrder, "sdiff": anyOrder,
	"spop": func(args [][]byte, reply []byte) string {
		if len(args) == 3 && len(args[2]) > 3 { // the count covers all members
			return anyOrder(args, reply)
		}
		return shape(reply)
	},
	"srandmember": func(_ [][]byte, reply []byte) string { return shape(reply) },
	"sscan": func(args [][]byte, reply []byte) string { // [cursor, members]
		parts := elements(reply)
		if len(parts) != 2 || !isFullScan(args[1:]) {
			return "a scan"
		}
		return parts[0] + anyOrder(args, []byte(parts[1]))
	},
	"dump": func(_ [][]byte, reply []byte) string {
		if _, payload, _ := strings.Cut(string(reply), "\r\n"); len(payload) > 1 && payload[0] == 2 {
			return "a set of members in any order, beginning with " + strconv.Itoa(int(payload[1])) // member count
		}
		return ""
	},
}

// anyOrder sorts the elements of an aggregate reply.
func anyOrder(_ [][]byte, reply []byte) string {
	head, _, _ := strings.Cut(string(reply), "\r\n")
	return head + strings.Join(sorted(elements(reply)), "")
}

// shape reduces a random reply to its deterministic part: its element count, or whether it is null.
func shape(reply []byte) string {
	head, _, _ := strings.Cut(string(reply), "\r\n")
	if head[0] == '$' && head != "$-1" {
		return "a member"
	}
	return head
}

// member favors small integers, so that sets intersect.
func (g *Gen) member() string {
	switch g.rnd.IntN(12) {
	case 0:
		return g.value()
	case 1:
		return g.pick("32767", "32768", "-32768", "-32769", "2147483647", "2147483648", "-2147483648", "-2147483649")
	case 2, 3:
		return g.pick("a", "b", "c", "member", strings.Repeat("m", 63), strings.Repeat("m", 64), strings.Repeat("m", 65))
	default:
		return strconv.Itoa(g.rnd.IntN(24) - 4)
	}
}

// setKey favors keys that other families do not overwrite.
func (g *Gen) setKey() string {
	if g.oneIn(3) {
		return g.key()
	}
	return g.pick("{a}set", "{a}set2")
}

func (g *Gen) members(name string) []string {
	words := []string{name, g.setKey()}
	if g.oneIn(2) { // integers only, so that some sets keep the intset encoding
		for range 1 + g.rnd.IntN(6) {
			words = append(words, strconv.Itoa(g.rnd.IntN(12)))
		}
		return words
	}
	for range 1 + g.rnd.IntN(5) {
		words = append(words, g.member())
	}
	return words
}

// genSaddMany adds or removes enough members to cross the size limits of the compact encodings.
func genSaddMany(g *Gen) []string {
	words := []string{g.pick("sadd", "sadd", "srem"), g.setKey()}
	first, prefix := g.rnd.IntN(100), g.pick("", "", "m")
	for i := range g.pickInt(20, 130, 520) + g.rnd.IntN(12) {
		words = append(words, prefix+strconv.Itoa(first+i))
	}
	return words
}

func (g *Gen) pickInt(choices ...int) int { return choices[g.rnd.IntN(len(choices))] }

// nearKeys returns a command whose keys share a slot, unless CrossSlot is set.
func (g *Gen) nearKeys(name string) []string {
	key := g.setKey()
	words := []string{name, key}
	for range g.rnd.IntN(4) {
		if strings.HasPrefix(key, "{a}") && g.oneIn(2) {
			words = append(words, g.pick("{a}set", "{a}set2"))
		} else {
			words = append(words, g.sameSlotKey(key))
		}
	}
	return words
}

func genSrandmember(g *Gen) []string {
	words := []string{"srandmember", g.setKey()}
	if g.oneIn(3) {
		return words
	}
	if g.oneIn(8) {
		return append(words, g.pick("9223372036854775807", "-9223372036854775808", "9223372036854775808", "x", "", "1.5", "0"))
	}
	return append(words, strconv.Itoa(g.rnd.IntN(60)-30))
}

func genSmove(g *Gen) []string {
	key := g.setKey()
	to := g.sameSlotKey(key)
	if strings.HasPrefix(key, "{a}") && g.oneIn(2) {
		to = g.pick("{a}set", "{a}set2")
	}
	return []string{"smove", key, to, g.pick("1", "2", "3", "4", "100", g.member())}
}

func genSintercard(g *Gen) []string {
	words := g.nearKeys("sintercard")
	keys := words[1:]
	words = append([]string{"sintercard", strconv.Itoa(len(keys))}, keys...)
	if g.oneIn(10) {
		words[1] = g.pick("0", "-1", "x", "70", "9223372036854775807")
	}
	for g.oneIn(3) {
		words = append(words, g.pick("LIMIT", "limit", "LIMIT", "limi"), g.pick("0", "1", "2", "3", "100", "-1", "x"))
	}
	if g.oneIn(15) {
		words = append(words, "LIMIT")
	}
	return words
}

// genSscan generates only scans that complete in one call.
func genSscan(g *Gen) []string {
	words := []string{
		"sscan", g.setKey(), g.pick("0", "0", "0", "0", "x", "-", "99999999999999999999"), "COUNT", g.pick("1000000", "1000000", "0", "-1", "x"),
	}
	if g.oneIn(2) {
		words = append(words, "MATCH", g.pick("*", "1*", "?", "[12]*", "m*", "nosuch"))
	}
	if g.oneIn(10) {
		words = append(words, g.pick("TYPE", "MATCH", "x"))
	}
	return words
}

// setPayloads are DUMP results of Redis 7.0.15: two hash table sets, and intsets of three widths.
var setPayloads = []string{
	"\x02\x01\x01x\n\x00\xff\xe8\x80\xbav\x0c/\t",
	"\x02\x05\x00\x01x\xc0\a\x01y\xc2\xa0\x86\x01\x00\n\x00\xfdE\xa6Qa\xe1\x10\x0e",
	"\x0b\x0e\x02\x00\x00\x00\x03\x00\x00\x00\x01\x00\x02\x00\x03\x00\n\x00\xa5\x02\\\xe2mnM\x1b",
	"\x0b\x10\x04\x00\x00\x00\x02\x00\x00\x00\xff\xff\xff\xff@\x9c\x00\x00\n\x00\xb2\xd8\xad\x84\xd8\xa0\xe0\xe1",
	"\x0b\xc3\x18 \x04\b\x00\x00\x00\x03 \x03\x01\xfa\xff\x80\x00\x00\x05 \x0b@\x00\x80\r\x01\xff\x7f\n\x00\xaf\x94\xb4\xd6\x1corT",
}

func genSetRestore(g *Gen) []string {
	words := []string{"restore", g.key(), "0", g.pick(setPayloads...)}
	if !g.oneIn(4) {
		words = append(words, "REPLACE")
	}
	return words
}
