package jsonpath

import (
	"errors"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/command/json/jsondoc"
)

func parse(t testing.TB, text string) jsondoc.Value {
	v, err := new(jsondoc.Parser).Append(nil, []byte(text), jsondoc.ParseOptions{MaxSize: jsondoc.MaxSize})
	if err != nil {
		t.Fatal(err)
	}
	return v.Value
}

func TestSyntaxErrors(t *testing.T) {
	for text, want := range map[string]string{
		"$.":       "2, expected a name, '*' or '['",
		"a[1":      "5, expected ']'",
		"$['a":     "4, expected a closing quote",
		"$[::0]":   "4, expected a positive step",
		"$[?(!@)]": "4, expected '@', '$' or a literal",
	} {
		if err := new(Path).Compile([]byte(text)); err == nil || err.Error() != "Error occurred at position "+want {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestMatchLimit(t *testing.T) {
	var p Path
	zeros, e := "[0"+strings.Repeat(",0", 2048)+"]", Evaluator{Budget: math.MaxInt}
	p.Compile([]byte("$" + zeros + "[*]"))
	if _, err := e.Find(parse(t, "["+zeros+"]"), &p); !errors.Is(err, ErrTooManyMatches) {
		t.Error(err)
	}
}

// A budget either suffices or gives an error. Otherwise a replica, which has no limit, could find other matches.
func FuzzPath(f *testing.F) {
	doc := parse(f, `{"a":[1,2.5,"x\n",null,[true,{"a":"^x"}]],"b":{"a":{},"'":false}}`)
	for _, text := range []string{"a[-1][0]", `$..['a','\'']`, "$.a[1:-1:2]", `$..[?(@=~$..a || (@.*!=1.5 && @>="a"))]`, ".b.*"} {
		f.Add([]byte(text), uint16(900))
	}
	f.Fuzz(func(t *testing.T, text []byte, budget uint16) {
		var p Path
		if p.Compile(text) != nil {
			return
		}
		if !MayBranch(text) && !p.IsSingular() {
			t.Fatal("MayBranch misses a selector")
		}
		got, err := (&Evaluator{Budget: int(budget)}).Find(doc, &p)
		if err != nil {
			return
		}
		if want, _ := (&Evaluator{Budget: math.MaxInt}).Find(doc, &p); !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	})
}
