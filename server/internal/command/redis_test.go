package command

import (
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/oracle"
)

// redisSession is a connection to a real redis-server.
type redisSession struct {
	tb   testing.TB
	conn *oracle.Conn
}

func startRedis(tb testing.TB, options ...string) *redisSession {
	tb.Helper()
	conn, err := oracle.Dial(oracle.StartRedis(tb, options...))
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(conn.Close)
	return &redisSession{tb, conn}
}

func (s *redisSession) do(text string) string {
	s.tb.Helper()
	reply, err := s.conn.Do(splitArgs(s.tb, text)...)
	if err != nil {
		s.tb.Fatalf("%s: %v", text, err)
	}
	return string(reply)
}

// splitArgs splits text at spaces. Quoted arguments may use Go escapes.
func splitArgs(tb testing.TB, text string) [][]byte {
	tb.Helper()
	var args [][]byte
	for text = strings.TrimSpace(text); text != ""; text = strings.TrimSpace(text) {
		if text[0] == '"' {
			q, err := strconv.QuotedPrefix(text)
			if err != nil {
				tb.Fatalf("quoting of %q: %v", text, err)
			}
			s, _ := strconv.Unquote(q)
			args, text = append(args, []byte(s)), text[len(q):]
			continue
		}
		word, rest, _ := strings.Cut(text, " ")
		args, text = append(args, []byte(word)), rest
	}
	return args
}

// runAll runs commands as one pipeline, and discards their replies.
func (s *redisSession) runAll(lines [][][]byte) {
	s.tb.Helper()
	if err := s.conn.Load(lines); err != nil {
		s.tb.Fatal(err)
	}
}
