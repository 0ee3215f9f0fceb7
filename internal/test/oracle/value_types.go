package oracle

import (
	"strconv"
	"strings"
)

// typedKey returns the family's own key, or sometimes one that other families rename, expire or overwrite.
func (g *Gen) typedKey(own string) string {
	if g.oneIn(4) {
		return g.key()
	}
	return own
}

func (g *Gen) jsonKey() string { return g.typedKey(g.pick("{a}doc", "doc")) }

func (g *Gen) jsonPath() string {
	return g.pick("$", "$.*", "$.*", "$..*", "$.a", ".n", "$.s", "$.o.b", "$.new", "$.a[0]", "$..[?(@>1)]")
}

func (g *Gen) jsonValue() string {
	return g.pick("2", "1.5", `"text"`, "true", "null", "[1,[2]]", `{"b":null,"c":3}`)
}

// jsonDocument returns a document with every kind of value, which is sometimes too long for a small block.
func (g *Gen) jsonDocument() string {
	text := "x"
	if g.oneIn(4) {
		text = strings.Repeat(text, 17000)
	}
	return `{"n":3,"a":[1,2,3],"t":true,"s":"` + text + `","o":{"b":false}}`
}

func jsonCall(name string, more ...string) template {
	return template{weight: 1, fn: func(g *Gen) []string { return append([]string{name, g.jsonKey(), g.jsonPath()}, more...) }}
}

var jsonTemplates = []template{
	{weight: 5, fn: func(g *Gen) []string { return []string{"json.set", g.jsonKey(), "$", g.jsonDocument()} }},
	{weight: 3, fn: func(g *Gen) []string {
		return []string{g.pick("json.set", "json.merge", "json.arrappend"), g.jsonKey(), g.jsonPath(), g.jsonValue()}
	}},
	{weight: 1, fn: func(g *Gen) []string {
		return []string{"json.mset", g.jsonKey(), "$", g.jsonDocument(), g.jsonKey(), g.jsonPath(), g.jsonValue()}
	}},
	{weight: 1, fn: func(g *Gen) []string { return []string{"json.mget", g.jsonKey(), g.jsonKey(), g.jsonPath()} }},
	jsonCall("json.get"), jsonCall("json.del"), jsonCall("json.forget"), jsonCall("json.clear"), jsonCall("json.toggle"),
	jsonCall("json.numincrby", "0.1"), jsonCall("json.nummultby", "3"), jsonCall("json.numpowby", "2"), jsonCall("json.strappend", `"é"`),
	jsonCall("json.arrinsert", "0", "[7]"), jsonCall("json.arrpop"), jsonCall("json.arrtrim", "1", "1"),
}

func bloomCall(name string, more ...string) template {
	return template{weight: 1, fn: func(g *Gen) []string {
		return append(append([]string{name, g.typedKey("filter")}, more...), strconv.Itoa(g.rnd.IntN(1000)))
	}}
}

var bloomTemplates = []template{
	{weight: 2, exact: true, fn: func(g *Gen) []string { return []string{"bf.reserve", g.key(), "0.01", g.pick("1", "20000")} }},
	bloomCall("bf.add"), bloomCall("bf.madd", "a", "b"), bloomCall("bf.exists"), bloomCall("bf.loadchunk", "5"),
	{weight: 1, keepArgs: true, fn: bloomCall("bf.insert", "capacity", "1", "items", "a").fn},
}
