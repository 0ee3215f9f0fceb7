package aof

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
)

// encode turns "SET a 1; DEL b" into commands.
func encode(commands string) string {
	var b strings.Builder
	for command := range strings.SplitSeq(commands, ";") {
		args := strings.Fields(command)
		fmt.Fprintf(&b, "*%d\r\n", len(args))
		for _, arg := range args {
			arg = strings.NewReplacer("_", " ", "|", "\n").Replace(arg)
			fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(arg), arg)
		}
	}
	return b.String()
}

// snapshot has the strings a and b, and the string old, which expired in 1970. It has no checksum.
const snapshot = "REDIS0009\x00\x01a\x01A\x00\x01b\x01B\xfc\x05\x00\x00\x00\x00\x00\x00\x00\x00\x03old\x01O" +
	"\xff\x00\x00\x00\x00\x00\x00\x00\x00"

func write(t testing.TB, dir, name, content string) string {
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// load reads files twice, and describes the entries, the torn tail and the error.
func load(t *testing.T, contents ...string) string {
	t.Helper()
	dir := t.TempDir()
	var paths []string
	for i, content := range contents {
		paths = append(paths, write(t, dir, fmt.Sprint("f", i), content))
	}
	s, err := Open(t.Context(), dir, paths, dir)
	if err != nil {
		return strings.ReplaceAll(err.Error(), dir+"/", "")
	}
	defer s.Close()
	got, err := readAll(t.Context(), s)
	if err == nil {
		_ = s.Rewind()
		if again, err := readAll(t.Context(), s); again != got || err != nil {
			t.Errorf("read %q, and then %q, %v", got, again, err)
		}
	}
	if err = errors.Join(err, s.TornTail); err != nil {
		got += " / " + strings.ReplaceAll(err.Error(), dir+"/", "")
	}
	return got
}

func readAll(ctx context.Context, s *Source) (string, error) {
	var entries []string
	for {
		e, err := s.Next(ctx, nil)
		if errors.Is(err, io.EOF) {
			slices.Sort(entries)
			return strings.Join(entries, " "), nil
		} else if err != nil {
			return "", err
		}
		text := fmt.Sprintf("%d:%s=%s", e.DB, e.Key, e.Type)
		if payload := e.Payload.AppendTo(nil); e.Type == "string" && len(payload) > 12 {
			text = fmt.Sprintf("%d:%s=%s", e.DB, e.Key, payload[2:len(payload)-10])
		} else if e.Kind == rdbfile.Function {
			text = fmt.Sprintf("%q", e.Value)
		}
		if e.ExpireAt != 0 {
			text += fmt.Sprint("@", e.ExpireAt)
		}
		entries = append(entries, text)
	}
}

func TestReplayOfRenamedCommands(t *testing.T) {
	dir := t.TempDir()
	paths := []string{write(t, dir, "f", encode("SET a A; SET b B; SET c C; RM a; DEL b"))}
	s, err := Open(t.Context(), dir, paths, dir, Rename{From: "DEL", To: "tmp"}, Rename{From: "tmp", To: "rm"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if got, err := readAll(t.Context(), s); got != "0:c=C" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestReplay(t *testing.T) {
	const library = "FUNCTION LOAD #!lua_name="
	for commands, want := range map[string]string{
		"APPEND a x":                                     "0:a=Ax 0:b=B 0:old=O@5",
		"APPEND old x; PERSIST old; DEL a b":             "0:old=Ox",
		"SET a x PXAT 7; APPEND a y; RENAME a b":         "0:b=xy@7 0:old=O@5",
		"MULTI; SELECT 3; SET a x; EXEC; MOVE a 4":       "0:a=A 0:b=B 0:old=O@5 4:a=x",
		"SELECT 2; SET c C; SWAPDB 0 2; DEL old":         "0:c=C 2:a=A 2:b=B",
		"SELECT 1; SET c C; SELECT 0; FLUSHDB":           "1:c=C",
		"SET c C; flushall async; SET d D":               "0:d=D",
		"SET a x IFEQ; DEL b old; SCRIPT LOAD return":    "0:a=x",
		"RPUSH l a; SORT l BY no GET * STORE l; DEL old": "0:a=A 0:b=B 0:l=list",
		"FLUSHALL; XADD s MAXLEN = 5 LIMIT 9 1-1 f v":    "0:s=stream",

		"FLUSHALL;" + library + "x|1;FUNCTION FLUSH;" + library + "y|2;" + library + "z|3;FUNCTION DELETE y": `"#!lua name=z\n3"`,
	} {
		if got := load(t, snapshot, "#TS:1700000000\r\n"+encode(commands)); got != want {
			t.Errorf("%s: got %q, want %q", commands, got, want)
		}
		if got := load(t, snapshot+encode(commands)); got != want {
			t.Errorf("%s after a preamble: got %q, want %q", commands, got, want)
		}
	}
}

func TestCompressedBase(t *testing.T) {
	// Valkey's envelope, and a Zstandard frame with one raw block.
	base := "VCS\x01\x02\x00\x01\x28\xb5\x2f\xfd\x20" + string([]byte{byte(len(snapshot)), byte(len(snapshot)<<3&0xff | 1), byte(len(snapshot) >> 5), 0}) + snapshot
	if got := load(t, base, encode("APPEND a x; DEL old")); got != "0:a=Ax 0:b=B" {
		t.Error(got)
	}
	for _, damaged := range []string{base[:5], base[:len(base)-1], base + encode("DEL a")} {
		if got := load(t, damaged, ""); !strings.HasPrefix(got, "f0: ") {
			t.Errorf("%q: %s", damaged, got)
		}
	}
}

func TestEachFileStartsInDatabase0(t *testing.T) {
	if got := load(t, encode("SELECT 1; SET a x"), "", encode("SET a y")); got != "0:a=y 1:a=x" {
		t.Error(got)
	}
}

func TestTornTail(t *testing.T) {
	whole := encode("SET a x")
	for _, tail := range []string{encode("SET a y"), encode("MULTI; SET a y; SET b y; EXEC"), "#TS:1\r\n"} {
		for n := 1; n < len(tail); n++ {
			want := fmt.Sprintf("f0: offset %d: %v (%d bytes)", len(whole), errTorn, n)
			if got := load(t, whole+tail[:n]); got != "0:a=x / "+want {
				t.Fatalf("%q: %s", tail[:n], got)
			}
			if got := load(t, whole+tail[:n], ""); got != want {
				t.Fatalf("%q before the last file: %s", tail[:n], got)
			}
		}
	}
}

var damaged = map[string]string{
	"\x00\x00\x00":              `damaged: expected '*'`,
	"*0\r\n":                    "an empty command",
	"*-1\r\n":                   "expected a length",
	"*99999999\r\n":             "expected a length",
	"*1\r\n$1073741825\r\n":     "expected a length",
	"*1\r\n$2\r\nabcd\r\n":      "its declared length",
	encode("SELECT x"):          "invalid SELECT",
	encode("TS.ADD k 1 1"):      `cannot replay "TS.ADD" in database 0: ringcache has no such write command`,
	encode("CONFIG SET dir /"):  "no such write command",
	encode("EVAL return 0"):     "no such write command",
	encode("MIGRATE h 1 a 0 1"): "no such write command",
	encode("SET a"):             "wrong number of arguments",
	encode("LPUSH a x"):         "WRONGTYPE",
}

func TestDamage(t *testing.T) {
	whole := encode("SET a x")
	for input, want := range damaged {
		if got := load(t, "", whole+input); !strings.Contains(got, fmt.Sprintf("f1: offset %d: ", len(whole))) || !strings.Contains(got, want) {
			t.Errorf("%q: got %q, want %q", input, got, want)
		}
	}
	for input, want := range map[string]string{
		snapshot[:20]:                          "f0: offset 20: truncated RDB data",
		"#" + strings.Repeat("x", bufferBytes): "a line exceeds",
		encode("SELECT 999999; SET a x"):       "has only the databases",
	} {
		if got := load(t, input); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

var manifests = map[string]string{
	"# note\nfile i1 seq 1 type i startoffset 7\nfile h seq 1 type h\nfile b seq 2 type b\nseq 2 type i file \"i \\x32\"\n": "[b i1 i 2]",

	"":                         "lists no file",
	"file b seq 1 type b":      "line 1: it is truncated",
	"file b type b\n":          "needs a file, a seq and a type",
	"file ../b seq 1 type b\n": "not the name of a file",
	"file b seq 1 type b\nfile c seq 2 type b\n":     "line 2: an unknown type, a second base",
	"file b seq 2 type i\nfile c seq 1 type i\n":     "out of order",
	"file b seq 1 type i\nfile b seq 2 type i\n":     "listed twice",
	"file b seq 1 type b\nfile \"c seq 1 type x\n\n": "line 2",
}

func TestManifest(t *testing.T) {
	for text, want := range manifests {
		if m, err := parseManifest(text); !strings.Contains(fmt.Sprint(m.current, err), want) {
			t.Errorf("%q: got %q, %v, want %q", text, m.current, err, want)
		}
	}
}

func TestFind(t *testing.T) {
	dir := t.TempDir()
	check := func(path, want string) {
		t.Helper()
		files, err := Find(path)
		if got := strings.ReplaceAll(fmt.Sprint(files, err), dir+"/", ""); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
	check(dir, "without a manifest")
	check(write(t, dir, "dump", snapshot), "[] <nil>")
	check(write(t, dir, "mixed", snapshot+encode("DEL a")), "[mixed]")
	check(write(t, dir, "torn.aof", snapshot+"*2"), "[torn.aof]")
	check(write(t, dir, "plain", encode("DEL a")), "[plain]")
	base, increment := write(t, dir, "a.1.base.rdb", snapshot), write(t, dir, "a.1.incr.aof", "")
	write(t, dir, "temp-a.manifest", "")
	check(write(t, dir, "a.manifest", "file a.1.base.rdb seq 1 type b\nfile a.1.incr.aof seq 1 type i\n"), "[a.1.base.rdb a.1.incr.aof]")
	check(dir, "[a.1.base.rdb a.1.incr.aof]")
	check(base, "[] <nil>") // it has all data
	write(t, dir, "a.1.incr.aof", encode("DEL a"))
	check(base, "only a part of the data: import a.manifest")
	check(increment, "only a part")
	write(t, dir, "a.manifest", "damaged")
	check(base, "only a part")
	write(t, dir, "b.manifest", "")
	check(dir, "2 manifests")
}

func FuzzManifest(f *testing.F) {
	for text := range manifests {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		m, _ := parseManifest(text)
		for _, name := range m.current {
			if !strings.HasPrefix(filepath.Join("/dir", name)+"/", "/dir/") {
				t.Errorf("%q leaves the directory", name)
			}
		}
	})
}

func FuzzReader(f *testing.F) {
	f.Add("#TS:1\r\n" + encode("MULTI; SELECT 2; SET a b; EXEC; DEL a"))
	for input := range damaged {
		f.Add(input)
	}
	transcript := func(in io.Reader) (text string, complete int64, err error) {
		r := newReader(in, 0)
		for {
			args, err := r.next()
			if err != nil {
				return text, r.complete, err
			}
			text += fmt.Sprintf("%d %d %q\n", r.start, r.db, args)
		}
	}
	f.Fuzz(func(t *testing.T, input string) {
		whole, complete, _ := transcript(strings.NewReader(input))
		if split, _, _ := transcript(iotest.OneByteReader(strings.NewReader(input))); split != whole {
			t.Errorf("read at once: %q; byte by byte: %q", whole, split)
		}
		if head, _, err := transcript(strings.NewReader(input[:complete])); !errors.Is(err, io.EOF) || !strings.HasPrefix(whole, head) {
			t.Errorf("the first %d bytes are not complete: %v", complete, err)
		}
	})
}
