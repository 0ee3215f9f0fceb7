package dataset

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// recorder notes a failure instead of failing the test.
type recorder struct {
	testing.TB
	failed bool
}

func (r *recorder) Errorf(string, ...any) { r.failed = true }

func TestEqualFindsDifferences(t *testing.T) {
	source, target := testenv.Redis8.Start(t), testenv.Redis8.Start(t)
	run := func(addr, script string) {
		s := dial(t, addr)
		defer s.conn.Close()
		for line := range strings.SplitSeq(script, ";") {
			s.do(strings.Fields(line)...)
		}
	}
	const data = "FLUSHALL; SET k v; RPUSH l a b; SADD s a; ZADD z 1 a; HSET h f v; XADD x 1 f v; XGROUP CREATE x g 0;"
	run(source, data+"PING")
	for _, change := range []string{
		"PING", "SET k w", "DEL k", "SET extra 1", "MOVE k 15", "EXPIRE k 9999", "RPOPLPUSH l l", "RPUSH l c", "SADD s b",
		"ZADD z 1.0000000000000002 a", "HSET h f w", "HSET h g v", "HEXPIRE h 9999 FIELDS 1 f", "XSETID x 2",
		"XGROUP SETID x g 1", "XGROUP CREATECONSUMER x g c", "XCFGSET x IDMP-MAXSIZE 7",
	} {
		run(target, data+change)
		r := &recorder{TB: t}
		if Equal(r, source, target); r.failed != (change != "PING") {
			t.Errorf("after %s: found a difference = %v", change, r.failed)
		}
	}
}
