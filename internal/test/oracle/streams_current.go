package oracle

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// futureMs is the timestamp of all entries of the Streams8 family. It is ahead of the clock, so "*" only counts up, and
// idempotent IDs never expire. Only an XADD with this timestamp may create a stream.
const futureMs = "90000000000000"

var streams8Templates = []template{
	{weight: 12, fn: func(g *Gen) []string { return g.xaddWith(futureMs+"-*", g.sometimes(30, g.idmp()...)) }, exact: true},
	{weight: 8, fn: func(g *Gen) []string {
		return g.xaddWith("*", []string{"NOMKSTREAM"}, g.idmp(), g.sometimes(30, g.idmp()...))
	}, exact: true},
	{weight: 3, fn: func(g *Gen) []string {
		return g.shuffled([]string{"xtrim", g.futureKey()}, toFuture(g.trim()), g.refPolicy())
	}},
	{weight: 3, fn: func(g *Gen) []string {
		return g.shuffled([]string{"xdelex", g.futureKey()}, g.refPolicy(), g.idsClause())
	}},
	{weight: 4, fn: func(g *Gen) []string {
		return g.shuffled([]string{"xackdel", g.futureKey(), g.group()}, g.refPolicy(), g.idsClause())
	}},
	{weight: 7, fn: func(g *Gen) []string {
		return g.shuffled([]string{"xnack", g.futureKey(), g.group(), g.pick("SILENT", "fail", "FATAL")}, g.idsClause(),
			g.sometimes(3, "FORCE"), g.sometimes(4, "RETRYCOUNT", g.pick("0", "7", "7", "-1", "x")))
	}},
	{weight: 12, fn: genXreadgroupClaim},
	{weight: 2, fn: func(g *Gen) []string {
		return g.shuffled([]string{"xcfgset", g.futureKey()}, g.sometimes(2, "IDMP-DURATION", g.pick("100", "100", "86400", "86401", "0")),
			g.sometimes(2, "idmp-maxsize", g.pick("1", "2", "2", "10000", "10001", "x")), g.sometimes(10, g.pick("IDMP-MAXSIZE", "DUPLICATE"), "3"))
	}},
	{weight: 2, fn: func(g *Gen) []string {
		return []string{"xidmprecord", g.futureKey(), g.idmpName(), g.idmpName(), g.futureID()}
	}},
	{weight: 6, fn: func(g *Gen) []string { return []string{"xgroup", "create", g.futureKey(), g.group(), "0"} }},
	{weight: 1, fn: func(g *Gen) []string { return []string{"xread", "streams", g.futureKey(), g.futureKey(), "+", "+"} }, exact: true},
	{weight: 3, fn: func(g *Gen) []string { return toFuture(g.streamIDs("xack", g.streamKey(), g.group())) }},
	{weight: 12, fn: func(g *Gen) []string {
		older := []func(*Gen) []string{genXpending, genXclaim, genXautoclaim, genXgroup, genXinfo}
		return slices.DeleteFunc(toFuture(older[g.rnd.IntN(len(older))](g)), func(w string) bool { return strings.EqualFold(w, "mkstream") })
	}},
	{weight: 3, fn: func(g *Gen) []string { return []string{"xinfo", "stream", g.futureKey(), "full", "count", "0"} }},
	{weight: 1, fn: func(g *Gen) []string { return []string{g.pick("del", "del", "incr"), g.futureKey()} }},
}

// toFuture moves a call of the Streams family to the keys and IDs of Streams8.
func toFuture(words []string) []string {
	for i, w := range words {
		if seq, ok := strings.CutPrefix(w, "50-"); ok {
			words[i] = futureMs + "-" + seq
		} else if tag, ok := strings.CutSuffix(w, "}s"); ok {
			words[i] = tag + "}3"
		}
	}
	return words
}

func (g *Gen) futureKey() string { return g.pick("{a}3", "{a}3", "{a}3", "{b}3") }

func (g *Gen) futureID() string {
	if g.oneIn(8) {
		return g.streamID()
	}
	return futureMs + "-" + strconv.Itoa(g.rnd.IntN(1+g.rnd.IntN(24)))
}

func (g *Gen) refPolicy() []string {
	if g.oneIn(5) {
		return nil
	}
	return append(g.sometimes(30, "keepref"), g.pick("KEEPREF", "DELREF", "delref", "ACKED", "acked"))
}

func (g *Gen) idsClause() []string {
	ids := g.some(4, g.futureID)
	n := strconv.Itoa(len(ids))
	if g.oneIn(20) {
		n = g.pick("0", "-1", "1", "5", "x", "2147483648")
	}
	return append([]string{g.pick("IDS", "ids"), n}, ids...)
}

func (g *Gen) idmpName() string {
	if g.oneIn(30) {
		return ""
	}
	return g.pick("p", "p", "7", "p\x00q")
}

func (g *Gen) idmp() []string {
	if g.oneIn(2) {
		return []string{"idmpauto", g.idmpName()}
	}
	return []string{"IDMP", g.idmpName(), g.idmpName()}
}

func (g *Gen) xaddWith(id string, options ...[]string) []string {
	if g.oneIn(6) {
		threshold := []string{"MINID", g.pick("=", "~"), g.futureID()}
		if g.oneIn(2) {
			threshold = []string{"MAXLEN", g.pick("=", "~"), g.pick("0", "2", "5", "9")}
		}
		options = append(options, threshold, g.refPolicy(), g.sometimes(5, "LIMIT", g.pick("0", "3", "5")))
	}
	words := append(g.shuffled([]string{"xadd", g.futureKey()}, options...), id)
	return g.shuffled(words, []string{"idmp", g.pick("1", "acked")}, g.sometimes(2, "long", strings.Repeat("v", 1200)), g.sometimes(40, "odd"))
}

func genXreadgroupClaim(g *Gen) []string {
	options := [][]string{{"GROUP", g.group(), g.consumer()}, g.readOptions(), g.sometimes(6, "NOACK")}
	if !g.oneIn(4) {
		options = append(options, []string{"CLAIM", g.idleTime()})
	}
	keys := g.some(2, g.futureKey)
	words := slices.Concat(g.shuffled([]string{"xreadgroup"}, options...), []string{"STREAMS"}, keys)
	for range keys {
		words = append(words, g.pick(">", ">", ">", ">", ">", g.futureID()))
	}
	return words
}

var (
	claimedIdle = regexp.MustCompile(`\n:(\d{1,6})(\d*)\r\n:`)
	groupLag    = regexp.MustCompile(`\$3\r\nlag\r\n(:-?\d+|\$-1|_)\r\n`)
	streamInfo  = regexp.MustCompile(`[*%]\d+\r\n\$(?:6\r\nlength|4\r\nname\r\n\$\d+\r\n(?s:.{0,4})\r\n\$17\r\nlast-delivered-id)\r\n`)
	unusedInfo  = regexp.MustCompile(`\$\d+\r\n(?:idmp-\w+\r\n:100|(?:[pi]ids-\w+|nacked-count)\r\n:0)\r\n`)
)

// normalizeClaimed reduces the idle times of XREADGROUP CLAIM to their magnitude: recent, backdated or released.
func normalizeClaimed(_ [][]byte, reply []byte) string {
	return string(claimedIdle.ReplaceAllFunc(reply, func(m []byte) []byte {
		return fmt.Appendf(nil, "\nidle %d:", len(claimedIdle.FindSubmatch(m)[2]))
	}))
}

// withZeroLags replaces each null lag in want with that of got, if that is 0. ringcache knows the lag of a group that
// has no entry left to read, even if Redis has lost count.
func withZeroLags(want, got []byte) []byte {
	ours := groupLag.FindAllSubmatch(got, -1)
	return groupLag.ReplaceAllFunc(want, func(lag []byte) []byte {
		if len(ours) > 0 {
			if groupLag.FindSubmatch(lag)[1][0] != ':' && string(ours[0][1]) == ":0" {
				lag = ours[0][0]
			}
			ours = ours[1:]
		}
		return lag
	})
}

// withoutUnusedInfo removes the fields of Redis 8.6 and 8.8 from a reply of XINFO STREAM, if all have the values of a
// stream that does not use them. ringcache then omits them for a client without a known library.
func withoutUnusedInfo(reply []byte) []byte {
	const idmpFields = 6
	if len(unusedInfo.FindAll(reply, -1)) != idmpFields+bytes.Count(reply, []byte("\nnacked-count\r")) {
		return reply
	}
	fewer := idmpFields // in the stream's map, which comes first; then one in each group's
	return streamInfo.ReplaceAllFunc(unusedInfo.ReplaceAll(reply, nil), func(m []byte) []byte {
		end := bytes.IndexByte(m, '\r')
		n, _ := strconv.Atoi(string(m[1:end]))
		if n -= fewer; m[0] == '*' {
			n -= fewer
		}
		fewer = 1
		return fmt.Appendf(nil, "%c%d%s", m[0], n, m[end:])
	})
}
