package resp

import (
	"strings"
	"testing"
)

// TestDivert checks, for many split points, that a diverted argument becomes empty and all others are unaffected.
func TestDivert(t *testing.T) {
	value := strings.Repeat("v", 3000)
	input := encode([]string{"SET", "key", value, "EX", "10"}) + encode([]string{"GET", "key"})
	at := strings.Index(input, value)
	for cut := at; cut < at+len(value); cut += 7 {
		for _, tail := range []int{1, len(input)} {
			var r Reader
			r.Feed([]byte(input[:cut]))
			if _, ok, err := r.Next(); ok || err != nil {
				t.Fatal(ok, err)
			}
			r.Keep()
			if args := r.Begun(); len(args) != 2 || string(args[1]) != "key" || r.Coming() != len(value) || r.Lacks() != at+len(value)+len(crlf)-cut {
				t.Fatalf("cut at %d: %q have begun, of %d bytes %d are lacking", cut, args, r.Coming(), r.Lacks())
			}
			if begun := string(r.Divert()); begun != value[:cut-at] {
				t.Fatalf("cut at %d: %d bytes had come", cut, len(begun))
			}
			var got []string
			for rest := input[at+len(value):]; len(rest) > 0; {
				n := min(tail, len(rest))
				r.Feed([]byte(rest[:n]))
				rest = rest[n:]
				for {
					cmd, ok, err := r.Next()
					if err != nil {
						t.Fatal(err)
					}
					if !ok {
						break
					}
					got = append(got, string(cmd.Raw))
				}
				r.Keep()
			}
			if want := encode([]string{"SET", "key", "", "EX", "10"}); len(got) != 2 || got[0] != want || got[1] != encode([]string{"GET", "key"}) {
				t.Fatalf("cut at %d: %q", cut, got)
			}
		}
	}
}
