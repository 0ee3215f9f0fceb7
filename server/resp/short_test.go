package resp

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestParseShortLengths(t *testing.T) {
	for length := range maxShortBulk + 2 {
		want := []string{"SET", "k", strings.Repeat("v", length)}
		raw := []byte(encode(want))
		var args [MaxShortArgs][]byte
		n, size := ParseShort(append(raw, "*1"...), &args)
		if length > maxShortBulk {
			want, raw = nil, nil
		}
		if size != len(raw) || fmt.Sprintf("%s", args[:n]) != fmt.Sprint(want) {
			t.Fatalf("a value of %d bytes: %d bytes with %.40q", length, size, args[:n])
		}
	}
}

// A failure must leave no argument behind, because the caller would not know to release it.
func TestParseShortOfPrefixes(t *testing.T) {
	raw := []byte(encode([]string{"HSET", "", strings.Repeat("f", 10), strings.Repeat("v", 100)}))
	for end := range raw {
		var args [MaxShortArgs][]byte
		if n, size := ParseShort(raw[:end], &args); n != 0 || size != 0 || slices.ContainsFunc(args[:], func(a []byte) bool { return a != nil }) {
			t.Fatalf("%q: %d arguments in %d bytes, leaving %q", raw[:end], n, size, args)
		}
	}
}

// readInParts returns the requests and the error of a reader that is fed parts. With short, it prefers ParseShort.
func readInParts(limits Limits, parts [][]byte, short bool) (results []string) {
	var r Reader
	r.SetLimits(limits)
	for _, part := range parts {
		for r.Feed(part); ; {
			var list [MaxShortArgs][]byte
			if n, size := ParseShort(r.Peek(), &list); short && n > 0 {
				results = append(results, fmt.Sprintf("%q %q", list[:n], r.Skip(size)))
				continue
			}
			args, raw, err := r.NextArgs()
			if err != nil {
				return append(results, err.Error())
			}
			if args == nil {
				break
			}
			results = append(results, fmt.Sprintf("%q %q", args, raw))
		}
		r.Keep()
	}
	return results
}

// FuzzParseShort checks that Peek, ParseShort and Skip change no result of a Reader, under any limits.
func FuzzParseShort(f *testing.F) {
	set := encode([]string{"SET", "key:000001", strings.Repeat("v", 100)})
	limits := []Limits{
		DefaultLimits, PreAuthLimits, {Bulk: 99, Args: 9, Buffer: 1 << 20}, {Bulk: 999, Args: 2, Buffer: 1 << 20}, {Bulk: 999, Args: 9, Buffer: 100},
	}
	for _, s := range []string{
		set + set + "PING\r\n" + set, "*0\r\n" + set, "*1\r\n$01\r\nx\r\n", "*1\r\n$010\r\n0123456789\r\n", "*1\r\n$-1\r\n", "*1\rx$1\ryzab" + set,
		"*1\r\n$:\r\n0123456789\r\n", "*1\r\n$1:\r\n" + set, "*1\r\n$10:\r\n" + set, "*1\r\n$100x\n" + set, "*1\r\n#100\r\n" + set, "*:\r\n" + set,
	} {
		for i := range limits {
			f.Add([]byte(s), uint(0), uint8(i))
		}
		for cut := range uint(30) {
			f.Add([]byte(s), cut, uint8(0))
		}
	}
	f.Fuzz(func(t *testing.T, p []byte, cut uint, which uint8) {
		cut %= uint(len(p) + 1)
		l, parts := limits[int(which)%len(limits)], [][]byte{p[:cut], p[cut:]}
		if got, want := readInParts(l, parts, true), readInParts(l, parts, false); !slices.Equal(got, want) {
			t.Fatalf("got  %s\nwant %s", got, want)
		}
	})
}
