package command

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/feature"
	redisoracle "github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// versioned returns the payload of an encoded value, with the given RDB version.
func versioned(value string, version uint16) []byte {
	p := binary.LittleEndian.AppendUint16([]byte(value), version)
	return binary.LittleEndian.AppendUint64(p, rdb.Checksum(0, p))
}

// startValidating starts a server that validates payloads, and returns a function that runs a command on it.
func startValidating(t *testing.T, server testenv.Server, flags ...string) func(...any) []byte {
	conn, err := redisoracle.Dial(server.Start(t, append(flags, "--sanitize-dump-payload", "yes")...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	return func(call ...any) []byte {
		reply, err := conn.Do(args(call...)...)
		if err != nil {
			t.Fatal(err)
		}
		return reply
	}
}

func restoreIsGated(cl *cluster, payload []byte) bool {
	call := args("RESTORE", "k", 0, payload)
	return !cl.nodes[0].Table.Lookup(call).RunsAt(feature.Redis8-1, call)
}

const payloadExpiry = 4_102_444_800_000 // the year 2100

func valkeyField(name string, at int64) string {
	return string(rdb.AppendMillis(append(rdb.AppendString(nil, []byte(name)), 1, 'v'), at))
}

// redis8HashBodies returns valid and corrupt hashes with field TTLs in the pre-GA formats, and with key metadata.
func redis8HashBodies() []string {
	const items, hash = "\x01\x07\x02\x07\x03four\x04eight...\x05\x01s\x00", "\x04\x01\x01a\x01m"
	triple := store.NewPacked(nil).Append([]byte("a")).Append([]byte("1")).AppendInt(payloadExpiry)
	return []string{
		"\x16\x02" + string(rdb.AppendLength(nil, payloadExpiry)) + "\x01a\x011\x00\x01b\x012",
		"\x16\x01" + string(rdb.AppendLength(nil, 1<<48)) + "\x01a\x011", "\x16\x00",
		"\x17" + string(rdb.AppendString(nil, triple)), "\x17\x04junk",
		"\xf3\x01\x01\x83\x10\x00" + items + hash, "\xf3\x01\x00\x83\x10\x00" + items + hash,
	}
}

func valkeyHashBodies() []string {
	return []string{
		"\x16\x02" + valkeyField("a", payloadExpiry) + valkeyField("b", -1), "\x16\x01" + valkeyField("a", -1),
		"\x16\x02" + valkeyField("a", 5) + valkeyField("b", -1), "\x16\x02" + valkeyField("a", 0) + valkeyField("b", -1),
		"\x16\x02" + valkeyField("a", -1) + valkeyField("a", -1), "\x16\x01" + valkeyField("a", -2), "\x16\x00",
	}
}

func TestRestoreNewHashesAsTheirServers(t *testing.T) {
	for _, c := range []struct {
		server  testenv.Server
		version uint16
		bodies  []string
	}{{testenv.Redis8, 14, redis8HashBodies()}, {testenv.Valkey9, rdb.ValkeyVersion, valkeyHashBodies()}} {
		server, cl := startValidating(t, c.server), newCluster(1)
		for _, b := range c.bodies {
			for _, call := range [][]any{
				{"RESTORE", "k", 0, versioned(b, c.version), "REPLACE"}, {"HMGET", "k", "a", "b"}, {"HPEXPIRETIME", "k", "FIELDS", 2, "a", "b"},
			} {
				if want, got := server(call...), cl.do(args(call...)...); !bytes.Equal(want, got) {
					t.Errorf("%q, %s: %q, but %s says %q", b, call[0], got, c.server, want)
				}
			}
		}
	}
}

func TestRestoreClampsValkeyFieldExpiry(t *testing.T) {
	cl := newCluster(1)
	cl.do(args("RESTORE", "k", 0, valkey(body("\x16\x01"+valkeyField("a", 1<<62))))...)
	cl.do(args("RESTORE", "l", 0, bulk(t, cl.do(words("DUMP k")...)))...)
	wantReply(t, cl, "HPEXPIRETIME l FIELDS 1 a", fmt.Sprintf("*1|:%d", int64(1<<48-1)))
}

// Strings of 16378 and 2097146 bytes have two listpack encodings. Older nodes know only that of Redis 7.
func TestRestoreBothBacklens(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	for _, program := range []testenv.Server{testenv.Redis7, testenv.Redis8, testenv.Valkey9} {
		server := startValidating(t, program, "--hash-max-listpack-value", "3mb", "--zset-max-listpack-value", "3mb",
			"--list-max-listpack-size", "-5")
		cl := newCluster(1)
		for _, n := range []int{16377, 16378, 16379, 2097146} {
			s := strings.Repeat("x", n)
			for _, c := range []struct{ write, read []any }{
				{[]any{"HSET", "k", "a", s, "b", 1}, []any{"HGETALL", "k"}},
				{[]any{"ZADD", "k", 1, s, 2, "b"}, []any{"ZREVRANGE", "k", 0, -1}},
				{[]any{"RPUSH", "k", "a", s, s[:min(n, 16378)], "b"}, []any{"RPOP", "k", 4}},
				{[]any{"XADD", "k", 1, "a", s}, []any{"XREVRANGE", "k", "+", "-"}},
			} {
				server("DEL", "k")
				server(c.write...)
				payload := bulk(t, server("DUMP", "k"))
				reply := cl.do(args("RESTORE", "k", 0, payload, "REPLACE")...)
				if !bytes.Equal(server(c.read...), cl.do(args(c.read...)...)) {
					t.Errorf("%s, %s of %d bytes: the value differs after %q", program, c.write[0], n, reply)
				}
				short := n == 16378 || n == 2097146 || n > 16378 && c.write[0] == "RPUSH"
				if got := restoreIsGated(cl, payload); got != (program == testenv.Redis8 || program == testenv.Valkey9 && short) {
					t.Errorf("%s, %s of %d bytes: gated = %v", program, c.write[0], n, got)
				}
			}
		}
	}
}

func TestRestoreGatesNewPayloads(t *testing.T) {
	cl := newCluster(1)
	for _, version := range []uint16{9, 12, 13, 14, 15, 80, 81} {
		for _, codec := range testTable.core.byTag {
			for _, code := range codec.Describe().Codes {
				want := version > 12 && version != 80 || code > 21 && code != 24 && code != 25
				if got := restoreIsGated(cl, versioned(string(code)+"\x01\x01a", version)); got != want {
					t.Errorf("type %d, version %d: gated = %v", code, version, got)
				}
			}
		}
	}
	if restoreIsGated(cl, nil) {
		t.Error("an empty payload is gated")
	}
}

// A value that uses no newer feature, or no longer does, must restore on every server.
func TestDumpRestoresOnOtherServers(t *testing.T) {
	for _, program := range []testenv.Server{testenv.Redis7, testenv.Redis8, testenv.Valkey9} {
		server, cl := startValidating(t, program), newCluster(1)
		expire := fmt.Sprintf("HSET k a 1; HPEXPIREAT k %d FIELDS 1 a; ", int64(payloadExpiry))
		scripts := []string{
			"SET k v; GET k", "SADD k a; SMEMBERS k", "ZADD k 1.5 a; ZSCORE k a",
			"RPUSH k a " + strings.Repeat("x", 16378) + " b; LRANGE k 0 -1",
			"XADD k 1 f v; XGROUP CREATE k g 0; XREADGROUP GROUP g c STREAMS k >; XPENDING k g",
			expire + "HPERSIST k FIELDS 1 a; HGETALL k",
		}
		if program == testenv.Redis8 {
			scripts = append(scripts, expire+"HPEXPIRETIME k FIELDS 1 a")
		}
		for _, script := range scripts {
			var last []any
			var want []byte
			for line := range strings.SplitSeq("DEL k; "+script, "; ") {
				last, want = nil, bytes.Clone(cl.do(words(line)...))
				for _, word := range words(line) {
					last = append(last, word)
				}
			}
			reply := server("RESTORE", "k", 0, bulk(t, cl.do(words("DUMP k")...)), "REPLACE")
			if got := server(last...); !bytes.Equal(got, want) {
				t.Errorf("%s, %.80s: %q, then %.80q", program, script, reply, got)
			}
		}
	}
}

// A payload of a newer format must be refused, or create a key whose own payload is accepted.
func FuzzRestoreNewFormats(f *testing.F) {
	for _, b := range append(redis8HashBodies(), valkeyHashBodies()...) {
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, value string) {
		cl := newCluster(1)
		for _, version := range []uint16{rdb.MaxVersion, 17, rdb.ValkeyVersion, 81} {
			payload := versioned(value, version)
			cl.nodes[0].Table.restoreLevel(args("RESTORE", "k", 0, payload)) // must not panic
			cl.do(args("RESTORE", "k", 0, payload, "REPLACE")...)
			if dump := cl.do(words("DUMP k")...); string(dump) != "$-1\r\n" {
				if _, errText := cl.nodes[0].Table.decodePayload(bulk(t, dump), MaxString); errText != "" {
					t.Fatalf("%q became %q: %s", payload, dump, errText)
				}
			}
		}
	})
}
