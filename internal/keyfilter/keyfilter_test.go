package keyfilter

import (
	"reflect"
	"strings"
	"testing"
)

func TestFromArgs(t *testing.T) {
	f, err := FromArgs(strings.Fields("exclude a:tmp* DB 1 match a:* Db 3"))
	if want := (Filter{[]int{1, 3}, []string{"a:*"}, []string{"a:tmp*"}}); err != nil || !reflect.DeepEqual(f, want) {
		t.Errorf("got %+v, %v", f, err)
	}
	for _, bad := range []string{"DB 1 MATCH", "DB 1 DB x", "DB -1", "DB 1 TYPE hash"} {
		if f, err := FromArgs(strings.Fields(bad)); err == nil || !f.All() {
			t.Errorf("%s: got %+v, %v", bad, f, err)
		}
	}
}

func FuzzEncoding(f *testing.F) {
	f.Add("a b\n\"\xff*")
	f.Add(`"DB""1""MATCH"`)
	f.Fuzz(func(t *testing.T, text string) {
		for _, want := range []Filter{Decode(text), {[]int{2}, []string{text, ""}, []string{text}}} {
			line := want.Encode()
			if got := Decode(line); !reflect.DeepEqual(got, want) || strings.ContainsFunc(line, func(r rune) bool { return r < ' ' || r > '~' }) {
				t.Errorf("%+v became %q, and then %+v", want, line, got)
			}
		}
	})
}

// A target must protect every key that the import selects, whatever its budget.
func FuzzMaySelect(f *testing.F) {
	f.Add("*ab", "*b?b", "aaaaaaab", 3)
	f.Add("a*", "*b", "aaaaaaab", 100)
	f.Add("*", "x", "", 0)
	f.Fuzz(func(t *testing.T, match, exclude, key string, budget int) {
		filter, left := Filter{Match: []string{match}, Exclude: []string{exclude}}, budget&0xffff
		got, want := filter.MaySelect(0, []byte(key), &left), filter.Key(0, []byte(key))
		if got != (want || left < 0) {
			t.Errorf("got %v with %d steps left, but Key says %v", got, left, want)
		}
	})
}
