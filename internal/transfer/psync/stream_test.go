package psync

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func encode(line string) string {
	args := strings.Fields(line)
	text := fmt.Sprintf("*%d\r\n", len(args))
	for _, arg := range args {
		text += fmt.Sprintf("$%d\r\n%s\r\n", len(arg), arg)
	}
	return text
}

func TestStream(t *testing.T) {
	long := strings.Repeat("x", 2*bufferBytes-1)
	steps := [][2]string{
		{"incr a", "{3 [INCR a]} false"},
		{"ping", "{0 []} false"},
		{"MULTI", "{0 []} true"},
		{"SELECT 1", "{0 []} true"},
		{"SET b " + long, "{1 [SET b " + long + "]} true"},
		{"EXEC", "{0 []} false"},
		{"REPLCONF GETACK *", "{0 []} false"},
	}
	var input string
	for _, step := range steps {
		input += encode(step[0])
	}
	s, offset := NewStream(strings.NewReader(input), 100, 3), int64(100)
	for _, step := range steps {
		c, err := s.Next()
		offset += int64(len(encode(step[0])))
		if got := fmt.Sprint(c, s.InTransaction()); err != nil || got != step[1] || s.Offset() != offset {
			t.Fatalf("%.20s: %.40s at %d, %v", step[0], got, s.Offset(), err)
		}
	}
	for _, input := range malformed {
		if _, err := NewStream(strings.NewReader(input), 0, 0).Next(); !errors.Is(err, ErrMalformed) {
			t.Errorf("%q: %v", input, err)
		}
	}
}

var malformed = []string{
	"\n", "+OK\r\n", "*0\r\n", "*9999999\r\n", "*1\r\n$-1\r\n", "*1\r\n$999999999\r\n",
	"*1\r\n$1\r\nab\r\n", encode("SELECT"), encode("SELECT -1"),
}

var diskless = "\n\n$EOF:" + strings.Repeat("ab", 20) + "\r\nababRDB" + strings.Repeat("ab", 20)

// transcript parses a snapshot and the stream after it.
func transcript(r io.Reader) string {
	var out strings.Builder
	in := bufio.NewReaderSize(r, 64)
	if err := copySnapshot(&out, in); err != nil {
		return "no snapshot"
	}
	for s := NewStream(in, 0, 0); ; {
		c, err := s.Next()
		if err != nil {
			return out.String()
		}
		fmt.Fprint(&out, c, s.Offset())
	}
}

func TestSnapshotFraming(t *testing.T) {
	for _, snapshot := range []string{diskless, "\n$7\r\nababRDB"} {
		if got := transcript(strings.NewReader(snapshot + encode("DEL a"))); got != "ababRDB{0 [DEL a]} 20" {
			t.Errorf("%q: %s", snapshot, got)
		}
		for n := range len(snapshot) {
			if got := transcript(strings.NewReader(snapshot[:n])); got != "no snapshot" {
				t.Errorf("%q: %s", snapshot[:n], got)
			}
		}
	}
}

func FuzzStream(f *testing.F) {
	f.Add(diskless + encode("MULTI") + encode("SELECT 2") + encode("SET a b") + encode("EXEC"))
	for _, input := range malformed {
		f.Add("$1\r\nx" + input)
	}
	f.Fuzz(func(t *testing.T, input string) {
		whole, split := transcript(strings.NewReader(input)), transcript(iotest.OneByteReader(strings.NewReader(input)))
		if whole != split {
			t.Errorf("read at once: %q; byte by byte: %q", whole, split)
		}
	})
}
