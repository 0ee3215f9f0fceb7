package rdbfile

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/oracle/dataset"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// server is a real Redis or Valkey.
type server struct {
	t         *testing.T
	addr, dir string
	conn      *oracle.Conn
}

func startServer(t *testing.T, program testenv.Server, flags ...string) *server {
	s := &server{t: t, dir: t.TempDir()}
	s.addr = program.Start(t, append(flags, "--dir", s.dir)...)
	var err error
	if s.conn, err = oracle.Dial(s.addr); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.conn.Close)
	return s
}

func (s *server) do(args ...string) []byte {
	s.t.Helper()
	var raw [][]byte
	for _, arg := range args {
		raw = append(raw, []byte(arg))
	}
	reply, err := s.conn.Do(raw...)
	if err != nil || reply[0] == '-' {
		s.t.Fatalf("%.40q: %q, %v", args, reply, err)
	}
	return reply
}

// save returns the entries of the server's RDB file, apart from aux fields.
func (s *server) save() []Entry {
	s.t.Helper()
	s.do("SAVE")
	data, err := os.ReadFile(filepath.Join(s.dir, "dump.rdb"))
	if err != nil {
		s.t.Fatal(err)
	}
	entries, err := readAll(open(string(data)))
	if err != nil {
		s.t.Fatal(err)
	}
	return slices.DeleteFunc(entries, func(e Entry) bool { return e.Kind == Aux })
}

// checkDump checks that SetDump describes a key as the file does.
func (s *server) checkDump(want Entry) {
	s.t.Helper()
	s.do("SELECT", strconv.Itoa(want.DB))
	_, dump, _ := bytes.Cut(s.do("DUMP", string(want.Key)), []byte("\r\n"))
	var got Entry
	if err := got.SetDump(dump[:len(dump)-2]); err != nil || got.Kind != want.Kind || got.Type != want.Type ||
		got.Elements != want.Elements || got.Size != want.Size {
		s.t.Errorf("DUMP %q: kind %d, type %s, %d elements, size %d, %v", want.Key, got.Kind, got.Type, got.Elements, got.Size, err)
	}
}

// The entries of a server's file must recreate its data on another server of the same release.
func TestFilesOfServers(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	for program, wantTypes := range map[testenv.Server][]byte{
		testenv.Redis7:  {0, 2, 4, 5, 11, 16, 17, 18, 19},
		testenv.Redis8:  {0, 2, 4, 5, 11, 16, 17, 18, 20, 24, 25, 27},
		testenv.Valkey9: {0, 2, 4, 5, 11, 16, 17, 18, 20, 21, 22},
	} {
		t.Run(string(program), func(t *testing.T) {
			source, target := startServer(t, program, "--maxmemory-policy", "allkeys-lfu"), startServer(t, program)
			dataset.Fill(t, program, source.addr, testenv.Iterations(50, 1))
			types := map[byte]bool{}
			for _, e := range source.save() {
				if e.Kind == Function {
					target.do("FUNCTION", "LOAD", string(e.Value))
					continue
				}
				source.checkDump(e)
				types[e.Payload[0][0]] = true
				target.do("SELECT", strconv.Itoa(e.DB))
				target.do("RESTORE", string(e.Key), strconv.FormatInt(e.ExpireAt, 10), string(e.Payload[0]), "ABSTTL",
					"FREQ", strconv.FormatInt(e.Freq, 10))
				if got := string(target.do("TYPE", string(e.Key))); got != "+"+e.Type+"\r\n" {
					t.Errorf("key %q has type %q, but the entry says %s", e.Key, got, e.Type)
				}
			}
			dataset.Equal(t, source.addr, target.addr)
			if got := slices.Sorted(maps.Keys(types)); !bytes.Equal(got, wantTypes) {
				t.Errorf("the file has the RDB types %d, want %d", got, wantTypes)
			}
		})
	}
}

func TestUnsupportedTypesAreListed(t *testing.T) {
	s := startServer(t, testenv.Redis8)
	s.do("ARSET", "array:sparse", "1000", "short", "1", "3.5", strings.Repeat("long", 50))
	s.do("ARINSERT", "array:cursor", "a", "b")
	s.do("VADD", "vectorset:", "VALUES", "2", "1", "2", "element", "SETATTR", `{"a":1}`)
	s.do("SET", "string:", "v")
	entries := s.save()
	for _, e := range entries {
		s.checkDump(e)
		if want, _, _ := strings.Cut(string(e.Key), ":"); e.Type != want || (e.Kind == Unsupported) == (want == "string") {
			t.Errorf("key %q: kind %d, type %s", e.Key, e.Kind, e.Type)
		}
	}
	if len(entries) != 4 {
		t.Errorf("%d entries, want 4", len(entries))
	}
}
