package json_test

import (
	"encoding/hex"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/json"
)

// records returns the tab-separated fields of each line of a file in testdata, except for comments.
func records(t *testing.T, name string) (lines [][]string) {
	data, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(data)) {
		if line[0] != '#' {
			lines = append(lines, strings.Split(strings.TrimSuffix(line, "\n"), "\t"))
		}
	}
	return lines
}

func unescape(fields []string) []string {
	for i := range fields {
		fields[i], _ = url.PathUnescape(fields[i])
	}
	return fields
}

func TestRecordedReplies(t *testing.T) {
	p, doc := newPair(t), ""
	p.do("SET", "str", "x")
	for _, fields := range records(t, "replies.tsv") {
		if len(fields) == 1 {
			doc = fields[0]
			continue
		}
		p.do("DEL", "no")
		p.do("JSON.SET", "k", "$", doc)
		before := p.do("JSON.GET", "k")
		p.primary.Proto = fields[0][0] - '0'
		reply, _, _ := strings.Cut(p.do(unescape(strings.Split("json."+fields[1], " "))...), " at position ")
		got := append([]string{reply}, p.events...)
		p.primary.Proto = 2
		if after := p.do("JSON.GET", "k"); after != before {
			got = append(got, after)
		}
		if want := unescape(fields[2:]); !slices.Equal(got, want) {
			t.Errorf("%s on %s: got %q, want %q", fields[:2], doc, got, want)
		}
	}
}

func TestRecordedPayloads(t *testing.T) {
	p := newPair(t)
	for _, fields := range records(t, "payloads.tsv") {
		for _, encoded := range fields[1:] {
			payload, _ := hex.DecodeString(encoded)
			if reply := p.do("RESTORE", "k", "0", string(payload), "REPLACE"); reply != "+OK" {
				t.Fatal(fields[0], reply)
			}
			p.want("JSON.GET k", fields[0])
		}
		if got := hex.EncodeToString([]byte(dump(p))); got != fields[2] {
			t.Errorf("DUMP of %s: %s", fields[0], got)
		}
	}
}

func dump(p *pair) string {
	_, payload, _ := strings.Cut(execute(p.primary, "DUMP", "k"), "\r\n")
	return strings.TrimSuffix(payload, "\r\n")
}

func TestDifferencesFromRedis(t *testing.T) {
	p := newPair(t)
	for _, c := range []struct{ doc, line, reply, after string }{
		{`{"a":1,"b":2}`, "GET k b a b", `{"b":2,"a":1}`, `{"a":1,"b":2}`},
		{"[1,2,3]", "DEL k $[0,0]", "-ERR JSON path selects an array element twice", "[1,2,3]"},
		{`{"a":[1,2]}`, "DEL k $.a[0,-2]", "-ERR JSON path selects an array element twice", `{"a":[1,2]}`},
		{"[1,2,3]", "DEL k $[2,-1]", ":1", "[1,2]"},
		{"[[[1]]]", "ARRINSERT k $..* 0 7", "*3 :2 :2 $-1", "[[7,[7,1]]]"},
		{"[[[1]]]", "CLEAR k $..*", ":1", "[[]]"},
		{"[[1],[]]", "ARRINSERT k $.* 1 7", "-ERR index out of bounds", "[[1],[]]"},
		{"[0.333251953125]", "DEBUG MEMORY k", ":17", "[0.333251953125]"},
	} {
		p.want("JSON.SET k $ "+c.doc, "+OK")
		p.want("JSON."+c.line, c.reply)
		p.want("JSON.GET k", c.after)
	}
}

func TestMergeStartsWithOuterMatches(t *testing.T) {
	p := newPair(t)
	for _, c := range []struct{ doc, patch, inRedis string }{
		{`{"o":{"x":1}}`, `{"x":5}`, `{"o":{"x":{"x":5}}}`},
		{`{"o":{"x":1}}`, `{"x":null}`, `{"o":{}}`},
		{`[["t",[true],[]]]`, `[[]]`, `[[[[]]]]`},
		{`[{"0":true}]`, `[null]`, `[[[null]]]`},
	} {
		p.want("JSON.SET k $ "+c.doc, "+OK")
		p.want("JSON.MERGE k $..* "+c.patch, "+OK")
		p.want("JSON.GET k", c.inRedis)
	}
}

func TestMset(t *testing.T) {
	p := newPair(t)
	p.want("JSON.MSET k $ {} k a 1", "-ERR new objects")
	p.want(`JSON.SET k $ {"a":[0]}`, "+OK")
	p.want(`JSON.MSET k $ {"a":0} j $ 1 k a [1] k a[0] 2 j $ 1`, "+OK")
	if want := []string{`JSON.SET k $ {"a":0}`, "JSON.SET j $ 1", "JSON.SET k a [1]", "JSON.SET k a[0] 2"}; !slices.Equal(p.effects, want) {
		t.Errorf("effects: %q", p.effects)
	}
	p.want("JSON.MSET j $ 5 k a [1,2] k a[1] 3", "-ERR array index out of range")
	p.want("JSON.MSET j $ 5 missing a 1", "-ERR new objects")
	for line, want := range map[string]string{"JSON.MSET k b [1] k b[0] 3": "-ERR array index", "JSON.MSET k a [] k a[0] 3": "+OK"} {
		c := p.primary
		c.Args, c.Out.B = command.CheckRequest(toArgs(strings.Fields(line))), nil
		if c.Execute(table.LookupInternal(c.Args)); !strings.HasPrefix(string(c.Out.B), want) {
			t.Errorf("check of %s: %s", line, c.Out.B)
		}
	}
	p.want("JSON.MGET k j .", `*2 $9 {"a":[2]} $1 1`)
}

func TestMsetPathsReferToTheOldDocument(t *testing.T) {
	p := newPair(t)
	for triplets, inRedis := range map[string]string{
		`k $.q {} k $.q.r 1`:                `{"a":[1,2],"n":1,"q":{}}`,
		`k $.q 1 k $.q 2`:                   `{"a":[1,2],"n":1,"q":1}`,
		`k $.n 5 k $.n 2`:                   `{"a":[1,2],"n":2}`,
		`k $.n {} k $.n.x 3`:                `{"a":[1,2],"n":{"x":3}}`,
		`k $ {} k $.n 2 k $.z 2`:            `{"z":2}`,
		`k $ [] k $.z 2`:                    `[]`,
		`k $.a [] k $.a[0] 2`:               `{"a":[],"n":1}`,
		`k $.a [7,8,9] k $.a[-1] 2 k $.n 3`: `{"a":[7,2,9],"n":3}`,
		`k $.a {"0":1} k $.a[0] 2`:          `{"a":{"0":2},"n":1}`,
		`k $.z 1 k $.* 2 k $.x.y 3`:         `{"a":2,"n":2,"z":1}`,
		`k $.a[0] 2 k $.a[?(@==2)] 3`:       `{"a":[2,3],"n":1}`,
	} {
		p.want(`JSON.SET k $ {"a":[1,2],"n":1}`, "+OK")
		p.want("JSON.MSET "+triplets, "+OK")
		if got := p.do("JSON.GET", "k"); got != inRedis {
			t.Errorf("%s: got %s, want %s", triplets, got, inRedis)
		}
	}
}

func TestMsetOfManyMembers(t *testing.T) {
	const members = 3000
	p, words := newPair(t), []string{"JSON.MSET"}
	for i := range members {
		words = append(words, "k", fmt.Sprint("$.field", i), "2")
	}
	p.do("JSON.SET", "k", "$", objectOf(members, "1"))
	p.want(strings.Join(words, " "), "+OK")
	p.want("JSON.GET k", objectOf(members, "2"))
	p.want("JSON.MSET k $.field0 [] k $.* 3", "+OK")
	p.want("JSON.GET k", objectOf(members, "3"))
}

func TestWritesWithoutChangeHaveNoEffect(t *testing.T) {
	const doc = `{"a":[1,1],"s":""}`
	p := newPair(t)
	p.do("JSON.SET", "k", "$", doc)
	for _, line := range []string{"SET k $ " + doc, "SET k a[*] 1", "MERGE k $ " + doc, `STRAPPEND k s ""`, "NUMINCRBY k a[0] 0", "ARRTRIM k a 0 9", "DEL k x"} {
		if reply := p.do(strings.Fields("JSON." + line)...); reply[0] == '-' || len(p.effects) > 0 {
			t.Errorf("%s: %s, with effects %q", line, reply, p.effects)
		}
	}
}

func TestPreview(t *testing.T) {
	const doc = `{"a":["text",1]}`
	p := newPair(t)
	p.do("JSON.SET", "k", "$", doc)
	for limit := range len(doc) + 1 {
		if text, cut := (json.Type{}).Preview([]byte(stored(p.primary)), limit); string(text) != doc[:limit] || cut != (limit < len(doc)) {
			t.Errorf("limit %d: %s, %v", limit, text, cut)
		}
	}
}

func FuzzCommands(f *testing.F) {
	rows, p := json.Type{}.Rows(), newPair(f)
	for i := range rows {
		for _, args := range []string{"$..*", "$..* 2", `..a[0,0] {"a":null}`, "$..[?(@[0]>0)] 1 -1", `$.*.* "x"`} {
			f.Add(`{"a":[[1,2.5],{"a":[true,"s"]}],"b":`+objectOf(17, `""`)+"}", uint8(i), args, i%2 == 0)
		}
	}
	f.Fuzz(func(t *testing.T, doc string, row uint8, args string, resp3 bool) {
		p.TB, p.primary.Proto = t, uint8(2+command.CountTrue(resp3))
		p.do("DEL", "k")
		p.do("JSON.SET", "k", "$", doc)
		p.do(strings.Split(rows[int(row)%len(rows)].Name+" k "+args, " ")...)
		if edited := stored(p.primary); edited != "" {
			if reply := p.do("RESTORE", "k", "0", dump(p), "REPLACE"); reply != "+OK" || stored(p.primary) != edited {
				t.Fatalf("RESTORE does not reproduce the document: %s", reply)
			}
		}
	})
}
