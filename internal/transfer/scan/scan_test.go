package scan

import (
	"errors"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
)

// Package verify tests whole imports from each kind of server.

// open returns the source for a new server with 40 keys of 1 MB, and a function that sends a command to that server.
func open(t *testing.T) (*Source, func(...string)) {
	t.Helper()
	e := endpoint.Endpoint{Addr: testenv.Redis7.Start(t)}
	c, err := e.Dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	do := func(args ...string) {
		if _, err := c.Do(t.Context(), args...); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 40 {
		do("SETRANGE", "k"+strconv.Itoa(i), "1000000", "x")
	}
	s, err := Open(t.Context(), endpoint.Shard{Endpoint: e}, transfer.Filter{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s, do
}

func drain(t *testing.T, s *Source) (keys int, err error) {
	for ; ; keys++ {
		if _, err := s.Next(t.Context(), nil); err != nil {
			return keys, err
		}
	}
}

// TestReadAheadIsBounded deletes all keys after the first, so that only those of one pipeline arrive.
func TestReadAheadIsBounded(t *testing.T) {
	for rule, most := range map[string]int{"+memory": batchBytes / 1_000_000, "-memory": unsizedKeys} {
		s, do := open(t)
		do("ACL", "SETUSER", "default", rule)
		if _, err := s.Next(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		do("FLUSHALL")
		if keys, err := drain(t, s); keys == 0 || keys >= most || err != io.EOF {
			t.Errorf("%s: %d more keys, and then %v; want fewer than %d", rule, keys, err, most)
		}
	}
}

// MEMORY USAGE samples the lowest members of a sorted set, and so overlooks the large one.
func TestReadAheadOfSkewedCollections(t *testing.T) {
	s, do := open(t)
	do("FLUSHALL")
	for i := range 20 {
		do(append(strings.Fields("ZADD k"+strconv.Itoa(i)+" 1 a 2 b 3 c 4 d 5 e 6"), strings.Repeat("x", 1_000_000))...)
	}
	if _, err := s.Next(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	if n := 1 + len(s.values.ready); n > batchBytes/1_000_000 {
		t.Errorf("one pipeline read %d values of 1 MB", n)
	}
	if keys, err := drain(t, s); keys != 19 || err != io.EOF {
		t.Errorf("%d more keys, and then %v", keys, err)
	}
}

func TestDisconnectedReplicaIsRefused(t *testing.T) {
	s, do := open(t)
	host, port, _ := net.SplitHostPort(s.shard.Addr)
	do("REPLICAOF", host, port) // a replica of itself never gets in sync
	_, during := drain(t, s)
	_, before := Open(t.Context(), s.shard, transfer.Filter{})
	for _, err := range []error{before, during} {
		if err == nil || !strings.Contains(err.Error(), "not in sync") {
			t.Errorf("got %v, want a refusal", err)
		}
	}
}

func TestFailuresAreNotTheEnd(t *testing.T) {
	for command, want := range map[string]string{
		"ACL SETUSER default -dump":              `key "k`,
		"ACL SETUSER default -pttl -pexpiretime": "pttl",
		"CLIENT KILL TYPE normal":                "broken",
	} {
		s, do := open(t)
		_, first := s.Next(t.Context(), nil)
		do(strings.Fields(command)...)
		if _, err := drain(t, s); first != nil || !strings.Contains(err.Error(), want) {
			t.Errorf("after %s: %v, want %s", command, errors.Join(first, err), want)
		}
	}
}

func TestRepeatedKeys(t *testing.T) {
	var c Cursor
	for i := range 3 * recentKeys {
		if c.repeats(strconv.Itoa(i)) || !c.repeats(strconv.Itoa(max(0, i-recentKeys))) {
			t.Fatalf("wrong at key %d", i)
		}
	}
	if n := len(c.recent) + len(c.older); n > 2*recentKeys {
		t.Errorf("%d keys are remembered", n)
	}
}
