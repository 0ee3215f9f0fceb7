package command

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/resp"
)

// args builds a command from strings, byte slices and numbers.
func args(words ...any) (list [][]byte) {
	for _, w := range words {
		list = append(list, fmt.Append(nil, textOf(w)))
	}
	return list
}

func textOf(w any) string {
	if b, ok := w.([]byte); ok {
		return string(b)
	}
	return fmt.Sprint(w)
}

// payloadOf returns the DUMP payload of a string value.
func payloadOf(value string) []byte {
	return body(string(rdb.AppendString(rdb.AppendType(nil, rdb.TypeString), []byte(value))))
}

func body(b string) []byte { return rdb.AppendFooter([]byte(b), 0) }

func bulk(t *testing.T, reply []byte) []byte {
	t.Helper()
	s, ok := resp.ParseBulk(reply)
	if !ok {
		t.Fatalf("%.200q is no string", reply)
	}
	return s
}

// Each value type and RDB code must have exactly one codec.
func TestDumpTypes(t *testing.T) {
	seen, types := map[rdb.Type]bool{}, map[store.Type]bool{}
	for tag, ct := range testTable.core.byTag {
		if ct == nil {
			t.Fatalf("%v has no codec", store.Type(tag))
		}
		d := ct.Describe()
		if types[d.Tag] || len(d.Codes) == 0 {
			t.Errorf("the row of %v is not the only one, or has no codes", d.Tag)
		}
		types[d.Tag] = true
		for _, code := range d.Codes {
			if seen[code] {
				t.Errorf("code %d stands in two rows", code)
			}
			seen[code] = true
		}
	}
	if !types[store.TypeString] {
		t.Error("strings have no row")
	}
}

// RESTORE must replicate with an absolute expiry.
func TestRestoreEffects(t *testing.T) {
	p := payloadOf(strings.Repeat("v", 1025))
	checkRestoreEffects(t, p, func(at any) string {
		return fmt.Sprintf("[0: %q]", args("RESTORE", "k", at, p, "REPLACE", "ABSTTL"))
	})
	for _, short := range []string{"", "12", "value", strings.Repeat("v", 1024)} {
		checkRestoreEffects(t, payloadOf(short), func(at any) string {
			if at == 0 {
				return fmt.Sprintf("[0: %q]", args("SET", "k", short))
			}
			return fmt.Sprintf("[0: %q]", args("SET", "k", short, "PXAT", at))
		})
	}
}

func checkRestoreEffects(t *testing.T, p []byte, effect func(at any) string) {
	for _, tc := range []struct {
		before, line string
		want         string
	}{
		{"", "0 P", effect(0)},
		{"", "10 P IDLETIME 5", effect(testNow + 10)},
		{"", "4000000000000 P absttl FREQ 5", effect(4000000000000)},
		{"SET k old EX 50", "0 P REPLACE", effect(0)},
		{"SET k old", "0 P", "[]"},
		{"SET k old", "5 P ABSTTL REPLACE", `[0: ["DEL" "k"]]`},
		{"", "5 P ABSTTL", "[]"},
		{"", "1 x", "[]"},
	} {
		cl := newCluster(1)
		if tc.before != "" {
			cl.text(tc.before)
		}
		cl.sinks[0].effects = nil
		line := words("RESTORE k " + tc.line)
		for i := range line {
			if string(line[i]) == "P" {
				line[i] = p
			}
		}
		reply := cl.do(line...)
		if got := fmt.Sprint(cl.sinks[0].effects); got != tc.want {
			t.Errorf("%s; RESTORE %s: %q\n  want %s\n  got  %s", tc.before, tc.line, reply, tc.want, got)
		}
		if !strings.HasPrefix(tc.want, "[0: [\"DEL") && tc.before == "" {
			if want, got := dump(cl.nodes[0].KS), replayed(t, cl.sinks[0].effects); !maps.Equal(want, got) {
				t.Errorf("RESTORE %s: the replica has %v, the primary %v", tc.line, got, want)
			}
		}
	}
}

// IDLETIME and FREQ apply under the matching eviction policy, and the old key's access data is discarded.
func TestRestoreAccess(t *testing.T) {
	restore := func(cl *cluster, options string) {
		t.Helper()
		line := append(args("RESTORE", "k", 0, payloadOf("v"), "REPLACE"), words(options)...)
		if got := string(cl.do(line...)); got != "+OK\r\n" {
			t.Fatalf("%s: %q", options, got)
		}
	}
	cl := newCluster(1)
	restore(cl, "IDLETIME 100")
	wantReply(t, cl, "OBJECT IDLETIME k", ":100")
	restore(cl, "FREQ 100")
	wantReply(t, cl, "OBJECT IDLETIME k", ":0")
	cl.now += 60_000
	restore(cl, "")
	wantReply(t, cl, "OBJECT IDLETIME k", ":0")
	cl.nodes[0].KS.SetAccessMode(store.AccessLFU)
	restore(cl, "FREQ 100")
	wantReply(t, cl, "OBJECT FREQ k", ":100")
	restore(cl, "IDLETIME 100")
	wantReply(t, cl, "OBJECT FREQ k", ":5")
	cl.text("DUMP k")
	cl.nodes[0].KS.SetAccessMode(store.AccessDensity)
	restore(cl, "FREQ 100")
	wantReply(t, cl, "OBJECT FREQ k", ":15")
	restore(cl, "IDLETIME 100")
	wantReply(t, cl, "OBJECT FREQ k", ":1")
	wantReply(t, cl, "OBJECT IDLETIME k", ":100")
	cl.nodes[0].KS.SetAccessMode(store.AccessLRU)
	restore(cl, "IDLETIME 50")
	cl.text("DUMP k")
	wantReply(t, cl, "OBJECT IDLETIME k", ":0")
}

// withWidestEncodings re-encodes each element of a listpack in its widest form, which Redis also accepts.
func withWidestEncodings(p store.Packed) []byte {
	b := append([]byte(nil), "\x00\x00\x00\x00\x00\x00"...)
	for pos := p.First(); !p.AtEnd(pos); pos, _ = p.Next(pos) {
		from := len(b)
		if e := p.At(pos); e.IsInt {
			b = binary.LittleEndian.AppendUint64(append(b, 0xF4), uint64(e.Int))
		} else {
			b = append(binary.LittleEndian.AppendUint32(append(b, 0xF0), uint32(len(e.Str))), e.Str...)
		}
		b = append(b, byte(len(b)-from)) // a one-byte backlen is enough for these elements
	}
	b = append(b, 0xFF)
	binary.LittleEndian.PutUint32(b, uint32(len(b)))
	binary.LittleEndian.PutUint16(b[4:], uint16(p.Len()))
	return b
}

// A payload with needlessly wide encodings must restore to the canonical value.
func TestRestoreLongEncodings(t *testing.T) {
	for _, line := range []string{
		"HSET k field value 12 13", "ZADD k 1 member 2.5 12", "SADD k member 12", "RPUSH k element 12 -70000", "XADD k 5-1 field value 12 13",
	} {
		cl := newCluster(1)
		cl.text(line)
		c := cl.nodes[0]
		find := func(key string) store.Item {
			return c.KS.Lookup(c.KS.Ref(testSlot([]byte(key)), 0, []byte(key)), testNow, 0)
		}
		it := find("k")
		want := c.Table.appendExact(nil, it)
		var packed store.Packed
		if it.Type() == store.TypeStream {
			_, packed = asStream(it).Node(0)
		} else {
			packed = it.Value()
		}
		payload := bytes.Replace(want, rdb.AppendString(nil, packed), rdb.AppendString(nil, withWidestEncodings(packed)), 1)
		if bytes.Equal(payload, want) {
			t.Fatalf("%s: the payload has no packed bytes", line)
		}
		if reply := cl.do(args("RESTORE", "other", 0, body(string(payload)))...); string(reply) != "+OK\r\n" {
			t.Errorf("%s: %q", line, reply)
			continue
		}
		if got := c.Table.appendExact(nil, find("other")); !bytes.Equal(got, want) {
			t.Errorf("%s:\n%q is restored as\n%q, should be\n%q", line, payload, got, want)
		}
	}
}

func TestRestoreOutOfMemory(t *testing.T) {
	cl := newCluster(1)
	cl.text("SET other v")
	cl.nodes[0].Node = &limitNode{limit: 1}
	if got := string(cl.do(args("RESTORE", "k", 0, payloadOf("v"))...)); got != "-"+resp.ErrOOM+"\r\n" {
		t.Errorf("%q", got)
	}
	wantReply(t, cl, "EXISTS k", ":0")
}

// A compressed string must not expand beyond MaxString.
func TestRestoreTooLong(t *testing.T) {
	const blocks = MaxString/264 + 1 // each a match of 264 bytes
	packed := append([]byte{0, 'x'}, bytes.Repeat([]byte{0xe0, 0xff, 0}, blocks)...)
	b := rdb.AppendLength([]byte{byte(rdb.TypeString), 0xc3}, uint64(len(packed)))
	b = append(rdb.AppendLength(b, blocks*264+1), packed...)
	cl := newCluster(1)
	if got := string(cl.do(args("RESTORE", "k", 0, body(string(b)))...)); got != "-"+errDumpFormat+"\r\n" {
		t.Errorf("%q", got)
	}
}

func TestDumpAllocations(t *testing.T) {
	cl := newCluster(1)
	for _, value := range []string{"123", "some string", strings.Repeat("0123456789", 50)} {
		cl.text("SET k " + value)
		c := cl.nodes[0]
		c.Args, c.Slot = args("DUMP", "k"), testSlot([]byte("k"))
		row := testTable.LookupName("dump")
		out := make([]byte, 0, 4096)
		if n := testing.AllocsPerRun(100, func() {
			c.Out.B = out
			c.Execute(row)
		}); n != 0 {
			t.Errorf("DUMP of %.20q: %v allocations", value, n)
		}
	}
}

// RESTORE must either fail without changes, or create a value that survives a DUMP/RESTORE round trip.
func FuzzRestore(f *testing.F) {
	for _, value := range []string{"", "0", "-129", "70000", "9999999999", "hello", strings.Repeat("ab", 100), "\x00\xff"} {
		p := payloadOf(value)
		f.Add(p[:len(p)-10], true, []byte("REPLACE"))
		f.Add(p, false, []byte("REPLACE ABSTTL"))
	}
	f.Add([]byte{}, true, []byte("REPLACE"))
	f.Add([]byte("\x00\xc4\x00"), true, []byte("IDLETIME 5 REPLACE"))
	f.Add([]byte("\x00\xc3\x03\x05\x00aaa"), true, []byte("FREQ 5 REPLACE"))
	f.Add([]byte("\x05\x01\x01a\x00\x00\x00\x00\x00\x00\xf0\x3f"), true, []byte("REPLACE"))
	cl := newCluster(1)
	f.Fuzz(func(t *testing.T, payload []byte, footer bool, options []byte) {
		if footer {
			payload = body(string(payload))
		}
		cl.text("FLUSHALL")
		cl.text("SET k old EX 100")
		state := func() string { return cl.text("GET k") + cl.text("PTTL k") + cl.text("DBSIZE") }
		before := state()
		cl.sinks[0].effects = nil
		reply := cl.do(append(args("RESTORE", "k", 0, payload), bytes.Fields(options)...)...)
		if n, ok, err := resp.ReplyLen(reply); !ok || err != nil || n != len(reply) {
			t.Fatalf("%q is not one reply", reply)
		}
		if resp.IsError(reply) {
			if after := state(); before != after || len(cl.sinks[0].effects) != 0 {
				t.Fatalf("%q, and %q became %q by %v", reply, before, after, cl.sinks[0].effects)
			}
			return
		}
		if len(cl.sinks[0].effects) != 1 {
			t.Fatalf("the effects are %v", cl.sinks[0].effects)
		}
		wantReply(t, cl, "PTTL k", ":-1")
		carried := bulk(t, cl.do(args("DUMP", "k")...))
		if got := string(cl.do(args("RESTORE", "k2", 0, carried)...)); got != "+OK\r\n" {
			t.Fatalf("%q cannot be restored: %q", carried, got)
		}
		if a, b := cl.text("GET k"), cl.text("GET k2"); a != b {
			t.Fatalf("%q became %q", a, b)
		}
		if again := bulk(t, cl.do(args("DUMP", "k2")...)); !bytes.Equal(again, carried) {
			t.Fatalf("%q became %q", carried, again)
		}
	})
}

// valuesToDump returns strings at the boundaries of every encoding.
func valuesToDump() []string {
	values := []string{
		"", "a", "hello world", "\x00\xff\r\n", "-0", "+1", "01", " 1", "1 ", "1.5", "-", "99999999999", "12345678901234567890",
		strings.Repeat("x", 1<<20), strings.Repeat("x", 1<<20+1), noise(300_000), noise(5000) + strings.Repeat("0123456789", 5000),
	}
	for bits := range 64 {
		for d := int64(-2); d <= 2; d++ {
			n := int64(1)<<bits + d
			values = append(values, strconv.FormatInt(n, 10), strconv.FormatInt(-n, 10))
		}
	}
	for _, n := range []int{
		1, 11, 12, 19, 20, 21, 22, 44, 45, 63, 64, 65, 255, 256, 8191, 8192, 8193, 16383, 16384, 16385, 70_000,
	} {
		values = append(values, strings.Repeat("x", n), noise(n), strings.Repeat("abcdefghij ", n/11+1)[:n], noise(n/2)+noise(n/2))
	}
	return values
}
