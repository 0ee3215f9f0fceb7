package admin

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// sameAsRedis lists commands whose replies must match Redis's byte for byte. They run in order on one session.
const sameAsRedis = `
PING
PING a
PING a b
ECHO ""
ECHO "a\r\nb"
ECHO
SELECT a
SELECT 99
SELECT 16
SELECT -1
SELECT 99999999999999999999
SELECT 01
SELECT 3
SELECT 0
HELLO x
HELLO 4
HELLO 1
HELLO 3 FOO
HELLO 2 SETNAME
HELLO 2 SETNAME "a b"
HELLO 2 AUTH foo x
HELLO 2 AUTH a
HELLO 2 SETNAME x AUTH
AUTH x
AUTH default x
AUTH foo x
AUTH a b c
AUTH
CLIENT
CLIENT FOO
CLIENT "fo\r\no"
CLIENT ID x
CLIENT LIST TYPE foo
CLIENT LIST TYPE master
CLIENT LIST TYPE SLAVE
CLIENT LIST TYPE
CLIENT LIST TYPE normal x
CLIENT LIST ID 1 2
CLIENT LIST ID x
CLIENT LIST ID -1
CLIENT LIST ID
CLIENT LIST foo bar
CLIENT KILL
CLIENT KILL 1.2.3.4:5
CLIENT KILL ID x
CLIENT KILL ID 0
CLIENT KILL ID -5
CLIENT KILL ID 9999 SKIPME
CLIENT KILL ID 9999 SKIPME maybe
CLIENT KILL ID 9999 SKIPME no
CLIENT KILL TYPE foo
CLIENT KILL TYPE master
CLIENT KILL USER foo
CLIENT KILL USER default ID 99
CLIENT KILL FOO bar
CLIENT KILL ADDR 1.2.3.4:1
CLIENT KILL LADDR 1.2.3.4:1
CLIENT KILL ID 9999 ADDR
CLIENT PAUSE
CLIENT PAUSE x
CLIENT PAUSE -1
CLIENT PAUSE 1.5 WRITE
CLIENT PAUSE 0 READ
CLIENT PAUSE 0 WRITE x
CLIENT PAUSE 0 write
CLIENT UNPAUSE
CLIENT UNPAUSE x
SLOWLOG
SLOWLOG x
SLOWLOG RESET
SLOWLOG GET 0
SLOWLOG GET -2
SLOWLOG GET x
SLOWLOG GET 1 2
SLOWLOG LEN x
LATENCY
LATENCY LATEST
LATENCY HISTORY nothing
LATENCY GRAPH nothing
LATENCY GRAPH
LATENCY RESET
LATENCY RESET a b
LATENCY HISTOGRAM nothing
CLIENT UNBLOCK
CLIENT UNBLOCK x
CLIENT UNBLOCK x TIMEOUT
CLIENT UNBLOCK 99999 TIMEOUT
CLIENT UNBLOCK 99999 error
CLIENT UNBLOCK 0
CLIENT UNBLOCK -5
CLIENT UNBLOCK x foo
CLIENT unblock 1 TIMEOUT x
CLIENT REPLY foo
CLIENT REPLY on
CLIENT NO-EVICT foo
CLIENT NO-EVICT on
CLIENT NO-EVICT OFF
CLIENT SETNAME "a b"
CLIENT SETNAME "abc\n"
CLIENT SETNAME "\x7f"
CLIENT SETNAME "~!"
CLIENT GETNAME
CLIENT SETNAME ""
CLIENT GETNAME
CONFIG
CONFIG FOO
CONFIG SET a
CONFIG SET a b
CONFIG SET a b c
CONFIG GET
CONFIG GET save
CONFIG GET nonexistent
CONFIG REWRITE
CONFIG RESETSTAT
CONFIG RESETSTAT x
CONFIG HELP
CONFIG HELP x
INFO foo
TIME x
MEMORY USAGE nokey
MEMORY USAGE nokey SAMPLES
MEMORY USAGE nokey SAMPLES x
MEMORY USAGE nokey SAMPLES -1
MEMORY USAGE nokey SAMPLES 5
MEMORY USAGE nokey foo 1
MEMORY USAGE
SHUTDOWN foo
SHUTDOWN ABORT
SHUTDOWN ABORT NOW
SHUTDOWN SAVE NOSAVE
SHUTDOWN ABORT ABORT
MODULE LIST x
MODULE
LASTSAVE x
SAVE x
BGSAVE x
BGSAVE SCHEDULE x
BGREWRITEAOF x
LOLWUT VERSION x
MEMORY PURGE
MEMORY PURGE x
MEMORY MALLOC-STATS x
MEMORY STATS x
MEMORY DOCTOR x
COMMAND FOO
COMMAND INFO nosuch
COMMAND INFO nosuch ping client|nosuch
COMMAND INFO client|id
COMMAND DOCS nosuch
COMMAND GETKEYS ping
COMMAND GETKEYS ping x
COMMAND GETKEYS nosuch x
COMMAND GETKEYS memory foo x
COMMAND GETKEYS memory usage x
COMMAND GETKEYS memory help
COMMAND GETKEYS memory usage
COMMAND GETKEYSANDFLAGS memory usage x
COMMAND GETKEYSANDFLAGS ping x
COMMAND LIST FILTERBY ACLCAT nosuch
COMMAND LIST FILTERBY ACLCAT @admin
COMMAND LIST FILTERBY PATTERN nosuch*
COMMAND LIST FILTERBY PATTERN client|id
COMMAND LIST FILTERBY PATTERN CLIENT|I?
COMMAND LIST FILTERBY MODULE foo
COMMAND LIST FILTERBY FOO foo
COMMAND LIST FOO foo
COMMAND LIST FILTERBY PATTERN
COMMAND LIST FILTERBY
COMMAND HELP
DEBUG
RESET
CLIENT GETNAME
RESET x
QUIT now
`

// sameInCluster is like sameAsRedis, for a redis-server in cluster mode without slots.
const sameInCluster = `
READONLY
READONLY x
READWRITE
ASKING
CLUSTER
CLUSTER FOO
CLUSTER MYID x
CLUSTER COUNT-FAILURE-REPORTS nosuch
CLUSTER KEYSLOT
CLUSTER COUNTKEYSINSLOT x
CLUSTER COUNTKEYSINSLOT -1
CLUSTER COUNTKEYSINSLOT 0
CLUSTER COUNTKEYSINSLOT 16384
CLUSTER COUNTKEYSINSLOT 99999999999999999999
CLUSTER GETKEYSINSLOT x 1
CLUSTER GETKEYSINSLOT 1 x
CLUSTER GETKEYSINSLOT 1 -1
CLUSTER GETKEYSINSLOT -1 1
CLUSTER GETKEYSINSLOT 16384 1
CLUSTER GETKEYSINSLOT 1 0
CLUSTER GETKEYSINSLOT 1 1
CLUSTER GETKEYSINSLOT 1 9223372036854775807
`

func TestSameAsRedis(t *testing.T) {
	for _, proto := range []string{"2", "3"} {
		t.Run("resp"+proto, func(t *testing.T) {
			compareScript(t, startRedis(t), proto, sameAsRedis)
			compareScript(t, startRedis(t, "--cluster-enabled", "yes", "--cluster-port", freePort(t)), proto, sameInCluster)
		})
	}
}

func compareScript(t *testing.T, redis *redisSession, proto, script string) {
	t.Helper()
	ours := newAdmin(t)
	ours.node.others = nil
	redis.do("HELLO " + proto)
	ours.do("HELLO " + proto)
	for line := range strings.Lines(script) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		want, got := redis.do(line), ours.do(line)
		if strings.Contains(line, "FILTERBY PATTERN CLIENT") { // the order is unspecified
			want, got = sortedLines(want), sortedLines(got)
		}
		if diff := oracle.Compare(splitArgs(t, line), []byte(want), []byte(got)); diff != "" {
			t.Error(diff)
		}
	}
}

func sortedLines(s string) string {
	lines := strings.Split(s, "\r\n")
	slices.Sort(lines)
	return strings.Join(lines, "\r\n")
}

// differsFromRedis reports whether a command's COMMAND INFO (or DOCS) entry is expected to differ from the oracle's.
func differsFromRedis(name string, docs bool) bool {
	name, _, _ = strings.Cut(name, "|")
	// DEBUG has subcommands here, so that DEBUG OBJECT can be routed by its key. In Redis it is a single command.
	// MIGRATE is not allowed in transactions and scripts here.
	return name == "debug" || name == "migrate" || oracle.Older() && (oracle.OlderRows[name] != "" || docs && slices.Contains(oracle.OlderSyntax, name))
}

// TestCommandInfoAsRedis compares COMMAND INFO and DOCS of every command with Redis.
func TestCommandInfoAsRedis(t *testing.T) {
	redis, ours := startRedis(t), newAdmin(t)
	redis.do("HELLO 3")
	ours.do("HELLO 3")
	known := 0
	names := []string{"nosuch ping client|id"}
	for i := range ours.ctx.Table.Len() {
		names = append(names, ours.ctx.Table.At(i).FullName())
	}
	for _, name := range names {
		for _, ask := range []string{"COMMAND INFO ", "COMMAND DOCS "} {
			want, got := redis.do(ask+name), ours.do(ask+name)
			if strings.HasPrefix(want, "*1\r\n_") || want == "%0\r\n" {
				continue // this Redis version lacks the command
			}
			known++
			if differsFromRedis(name, ask == "COMMAND DOCS ") {
				continue
			}
			wantV, _ := parseReply(t, []byte(want))
			gotV, _ := parseReply(t, []byte(got))
			have := func(name string) bool { return strings.Contains(ours.do("COMMAND INFO "+name), "$") }
			older := func(name string) bool { return strings.Contains(redis.do("COMMAND INFO "+name), "$") }
			wantT, gotT := render(nil, "", normalize(wantV, have)), render(nil, "", normalize(gotV, older))
			if slices.Equal(wantT, gotT) {
				continue
			}
			if diff := cmp.Diff(wantT, gotT); diff != "" {
				t.Errorf("%s%s (-redis +ours):\n%s", ask, name, diff)
			}
		}
	}
	t.Logf("compared %d replies about %d rows", known, len(names)-1)
}

// normalize drops subcommands that the other side does not have, and orders the rest by name. It drops texts, too.
func normalize(v any, keep func(name string) bool) any {
	switch v := v.(type) {
	case []any:
		out := make([]any, 0, len(v))
		for _, e := range v {
			if text, ok := e.(string); ok && oracle.Older() && oracle.OlderFlag(text) || addedAfter72(e) {
				continue
			}
			if name := subName(e); name == "" || keep(name) {
				out = append(out, normalize(e, keep))
			}
		}
		slices.SortStableFunc(out, func(a, b any) int { return strings.Compare(subName(a), subName(b)) })
		return out
	case pairs:
		out := make(pairs, 0, len(v))
		for _, p := range v {
			name, _ := p[0].(string)
			if strings.Contains(name, "|") && !keep(name) || oracle.Older() && oracle.OlderField(name) {
				continue
			}
			out = append(out, [2]any{p[0], normalize(withoutText(name, p[1]), keep)})
		}
		if len(out) > 0 && strings.Contains(out[0][0].(string), "|") {
			slices.SortFunc(out, func(a, b [2]any) int { return strings.Compare(a[0].(string), b[0].(string)) })
		}
		return out
	}
	return v
}

// addedAfter72 reports whether v is an argument, or a version in a history, that is newer than every oracle.
func addedAfter72(v any) bool {
	if arg, ok := v.(pairs); ok {
		return slices.ContainsFunc(arg, func(p [2]any) bool { return p[0] == "since" && addedAfter72(p[1]) })
	}
	text, _ := v.(string)
	return after72.MatchString(text)
}

var after72 = regexp.MustCompile(`^(7\.4|[89]\.\d+)\.\d+$`)

// withoutText strips the free-form text from a field, which differs from Redis's. A history keeps its versions.
func withoutText(field string, v any) any {
	switch field {
	case "summary", "complexity", "replaced_by", "notes":
		return v != ""
	case "history":
		var versions []any
		for _, change := range v.([]any) {
			versions = append(versions, change.([]any)[0])
		}
		return versions
	}
	return v
}

// render lays a reply out in lines. Comparing those is quick; a structural comparison of replies this deep takes
// minutes.
func render(lines []string, indent string, v any) []string {
	switch v := v.(type) {
	case []any:
		lines = append(lines, indent+"array")
		for _, e := range v {
			lines = render(lines, indent+"  ", e)
		}
		return lines
	case pairs:
		lines = append(lines, indent+"map")
		for _, p := range v {
			lines = render(render(lines, indent+"  ", p[0]), indent+"    ", p[1])
		}
		return lines
	}
	return append(lines, fmt.Sprintf("%s%T %v", indent, v, v))
}

// subName is the name of the subcommand that an entry of COMMAND INFO is about.
func subName(v any) string {
	if a, ok := v.([]any); ok && len(a) == 10 {
		if name, ok := a[0].(string); ok && strings.Contains(name, "|") {
			return name
		}
	}
	return ""
}

// TestCommandGetKeysAsRedis compares COMMAND GETKEYS of every command with Redis, for several argument counts.
func TestCommandGetKeysAsRedis(t *testing.T) {
	redis, ours := startRedis(t), newAdmin(t)
	redis.do("HELLO 3")
	ours.do("HELLO 3")
	for i := range ours.ctx.Table.Len() {
		r := ours.ctx.Table.At(i)
		if strings.Contains(redis.do("COMMAND INFO "+r.FullName()), "_\r\n") || differsFromRedis(r.FullName(), false) {
			continue
		}
		call := strings.Split(r.FullName(), "|")
		for len(call) < max(r.Arity, -r.Arity) {
			call = append(call, "arg"+string(rune('a'+len(call))))
		}
		for range 4 {
			for _, ask := range []string{"COMMAND GETKEYS ", "COMMAND GETKEYSANDFLAGS "} {
				line := ask + strings.Join(call, " ")
				if diff := oracle.Compare(splitArgs(t, line), []byte(redis.do(line)), []byte(ours.do(line))); diff != "" {
					t.Error(diff)
				}
			}
			call = append(call, "more")
		}
	}
	for _, line := range []string{
		"COMMAND GETKEYSANDFLAGS SET a b GET", "COMMAND GETKEYSANDFLAGS SET a b EX 10 get", "COMMAND GETKEYSANDFLAGS SET a GET",
		"COMMAND GETKEYSANDFLAGS SET a b EX GET",
	} {
		if ours.ctx.Table.LookupName("set") == nil {
			break
		}
		if want, got := redis.do(line), ours.do(line); got != want {
			t.Errorf("%s\n got %q\nwant %q", line, got, want)
		}
	}
}

// redisSession is a connection to a real redis-server, for commands by their text.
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

func freePort(tb testing.TB) string {
	tb.Helper()
	return strconv.Itoa(testenv.FreePort(tb))
}

// TestSortAndGeoKeysAsRedis compares the keys found in SORT and GEO commands with Redis.
func TestSortAndGeoKeysAsRedis(t *testing.T) {
	redis, ours := startRedis(t), newAdmin(t)
	redis.do("HELLO 3")
	ours.do("HELLO 3")
	for _, call := range []string{
		"SORT k", "SORT k STORE d", "SORT k STORE d STORE e", "SORT k BY store GET store LIMIT store store", "SORT k STORE",
		"SORT k GET STORE d", "SORT k limit 0 1 store d asc", "SORT k store store", "SORT_RO k STORE d", "SORT_RO k BY a GET b",
		"GEORADIUS k 1 2 3 m", "GEORADIUS k 1 2 3 m STORE d", "GEORADIUS k 1 2 3 m STOREDIST d", "GEORADIUS k 1 2 3 m asc STORE",
		"GEORADIUSBYMEMBER k m 3 m STORE d", "GEORADIUSBYMEMBER k m 3 m COUNT 1 STOREDIST d", "GEORADIUS_RO k 1 2 3 m STORE d",
		"GEOSEARCHSTORE d k FROMMEMBER m BYRADIUS 1 m", "GEOSEARCH k FROMMEMBER m BYRADIUS 1 m", "GEOADD k 1 2 m",
	} {
		for _, ask := range []string{"COMMAND GETKEYS ", "COMMAND GETKEYSANDFLAGS "} {
			if want, got := redis.do(ask+call), ours.do(ask+call); got != want {
				t.Errorf("%s%s\n got %q\nwant %q", ask, call, got, want)
			}
		}
	}
}
