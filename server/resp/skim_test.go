package resp

import (
	"slices"
	"strconv"
	"testing"
)

// readSkimming returns the raw requests of input, which arrives in pieces. If skim is set, it skims all that it can.
func readSkimming(l Limits, input string, piece int, skim bool) (raws []string, err error) {
	var r Reader
	r.SetLimits(l)
	for p := range slices.Chunk([]byte(input), piece) {
		for r.Feed(p); ; {
			cmd, ok, err := r.Next()
			if err != nil {
				return raws, err
			}
			if !ok {
				break
			}
			raws = append(raws, string(cmd.Args[0]), string(cmd.Raw))
		}
		if r.Keep(); skim && !r.skims && len(r.Begun()) > 0 {
			r.Skim()
		}
	}
	return raws, nil
}

// Only a skimmed request may exceed Limits.Args. It stays intact while its buffer grows.
func TestSkim(t *testing.T) {
	args := []string{"MGET"}
	for i := range 100_000 {
		args = append(args, "a key that has the number "+strconv.Itoa(i))
	}
	long, short, l := encode(args), encode([]string{"GET", "k"}), DefaultLimits
	l.Args, l.SkimArgs = len(args)-1, len(args)
	got, err := readSkimming(l, short+long+short, 65537, true)
	if err != nil || !slices.Equal(got, []string{"GET", short, "MGET", long, "GET", short}) {
		t.Errorf("wrong requests: %v", err)
	}
	if _, err := readSkimming(l, long, 65537, false); err == nil {
		t.Error("Args does not apply")
	}
	l.SkimArgs--
	if _, err := readSkimming(l, long, 65537, true); err == nil {
		t.Error("SkimArgs does not apply")
	}
}

// Skimming changes neither the requests nor the errors, and CutArg stays within its input.
func FuzzSkim(f *testing.F) {
	f.Add(encode([]string{"MGET", "a", "", "c", "d", "e", "f", "g"})+"PING\r\n*3\r\n$1\r\na\r\nx\r\n", uint8(6))
	f.Add("$3\r\nabc\r", uint8(0))
	f.Fuzz(func(t *testing.T, input string, piece uint8) {
		want, wantErr := readSkimming(DefaultLimits, input, int(piece)+1, false)
		got, err := readSkimming(DefaultLimits, input, int(piece)+1, true)
		if !slices.Equal(got, want) || (err == nil) != (wantErr == nil) {
			t.Errorf("%q, %v; want %q, %v", got, err, want, wantErr)
		}
		if arg, rest, ok := CutArg([]byte(input)); ok && len(arg)+len(rest)+len("$0\r\n\r\n") > len(input) {
			t.Errorf("CutArg returns %q, %q", arg, rest)
		}
	})
}

// The shortcuts of parseBulkHeader accept only what parseHeader does.
func TestParseBulkHeader(t *testing.T) {
	const alphabet = "019/:-\r\n"
	p := []byte("$....\r\n")
	for n := range 1 << 12 {
		for i := range 4 {
			p[1+i] = alphabet[n>>(3*i)&7]
		}
		want, ok := parseHeader(p)
		if !ok {
			want = replyHeader{text: -1}
		}
		if start, length := parseBulkHeader(p); start != want.end || length != want.text {
			t.Errorf("%q: got %d, %d, want %d, %d", p, start, length, want.end, want.text)
		}
	}
}
