package rdbfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/ringcache/ringcache/internal/rdbconv"
	"github.com/ringcache/ringcache/server/rdb"
)

func withChecksum(s string) string {
	return string(binary.LittleEndian.AppendUint64([]byte(s), rdb.Checksum(0, []byte(s))))
}

func redisFile(records string) string  { return withChecksum("REDIS0014" + records + "\xff") }
func valkeyFile(records string) string { return withChecksum("VALKEY080" + records + "\xff") }
func text(s string) string             { return string(rdb.AppendString(nil, []byte(s))) }
func length(n uint64) string           { return string(rdb.AppendLength(nil, n)) }
func millis(at int64) string           { return string(rdb.AppendMillis(nil, at)) }
func open(data string) *Reader         { return NewReader(bufio.NewReader(strings.NewReader(data))) }

// readAll returns copies of all entries, whose payloads have one chunk.
func readAll(r *Reader) (entries []Entry, err error) {
	for {
		e, err := r.Next()
		if err == io.EOF {
			return entries, r.CheckEnd()
		} else if err != nil {
			return entries, err
		}
		c := *e
		c.Key, c.Value = bytes.Clone(e.Key), bytes.Clone(e.Value)
		if e.Payload != nil {
			c.Payload = Payload{e.Payload.AppendTo(nil)}
		}
		entries = append(entries, c)
	}
}

// summary lists the entries' fields that are set, and the versions of their payloads.
func summary(entries []Entry) string {
	var lines []string
	for _, e := range entries {
		kind := [...]string{"key", "function", "aux", "unsupported", "empty", "module"}[e.Kind]
		line := fmt.Sprintf("%s %s %s %s", kind, e.Key, e.Type, e.Value)
		if e.DB != 0 || e.ExpireAt != 0 || e.Idle != -1 || e.Freq != -1 {
			line += fmt.Sprintf(" db=%d at=%d idle=%d freq=%d", e.DB, e.ExpireAt, e.Idle, e.Freq)
		}
		if e.Payload != nil {
			line += fmt.Sprintf(" v%d", e.Payload[0][e.Payload.Len()-10])
		}
		lines = append(lines, strings.Join(strings.Fields(line), " "))
	}
	return strings.Join(lines, "; ")
}

const (
	aKey        = "\x00\x01k\x01v"
	moduleID    = "\x81\xbd\xe7\x2d\xa2\xbb\x1e\xb4\x00" // vectorset
	moduleItems = "\x01\x07\x02\x07\x03four\x04eight...\x05\x01s\x00"
	keyMetadata = "\xf3\x01\x01\x83\x10\x00" + moduleItems // class ABCD
	noElements  = "\x07\x07\x00\x00\x00\x00\x00\xff"       // a listpack
	rawID       = "0123456789abcdef"
)

// validFiles has the records that the servers of TestFilesOfServers do not write. The reader does not look into
// ziplists and listpacks, so any string stands for one.
var validFiles = []struct{ name, data, want string }{
	{"no keys", redisFile(""), ""},
	{"before checksums", "REDIS0003" + aKey + "\xff", "key k string v10"},
	{"checksum off", "REDIS0009" + aKey + "\xff" + millis(0), "key k string v10"},
	{"empty name", redisFile("\x00\x00\x00"), "key string v10"},
	{"hints", redisFile("\xfb\x01\x00\xf4\x7f\xff\x01\x00\x6b\x05" + aKey), "key k string v10"},
	{"aux", redisFile("\xfa\x03lua\x08return 1\xfa\x04bits\xc0\x40"), "aux lua return 1; aux bits 64"},
	{"compressed key", redisFile("\x00" + text(strings.Repeat("k", 40)) + "\x00"), "key " + strings.Repeat("k", 40) + " string v10"},
	{
		"attributes apply to one key", redisFile("\xfe\x03\xfc" + millis(77) + "\xf8\x09\xf9\xff" + aKey + aKey),
		"key k string db=3 at=77 idle=9 freq=255 v10; key k string db=3 at=0 idle=-1 freq=-1 v10",
	},
	{"expiry in seconds", redisFile("\xfd\x05\x00\x00\x00" + aKey), "key k string db=0 at=5000 idle=-1 freq=-1 v10"},
	{"expiry at 0", redisFile("\xfc" + millis(0) + aKey), "key k string db=0 at=1 idle=-1 freq=-1 v10"},
	{
		"key metadata", redisFile("\xfc" + millis(77) + keyMetadata + aKey),
		"module key metadata ABCD; key k string db=0 at=77 idle=-1 freq=-1 v10",
	},
	{"module aux", redisFile("\xf7" + moduleID + "\x02\x02" + moduleItems + aKey), "module vectorset; key k string v10"},
	{"module value", redisFile("\x07\x01m" + moduleID + moduleItems + aKey), "unsupported m vectorset; key k string v10"},
	{"pre-GA function", redisFile("\xf6\x03lib\x03LUA\x01\x04text\x04code"), "function #!LUA name=lib code"},
	{"text scores", redisFile("\x03\x01z\x03\x01a\xff\x01b\x031.5\x01c\xfe"), "key z zset v10"},
	{"old lists", redisFile("\x01\x01a\x01\x01x\x0a\x01b\x01x\x0e\x01c\x01\x01x"), "key a list v10; key b list v10; key c list v10"},
	{"old maps", redisFile("\x09\x01a\x01x\x0d\x01b\x01x\x0c\x01c\x01x"), "key a hash v10; key b hash v10; key c zset v10"},
	{"pre-GA field TTLs", redisFile("\x16\x01a\x01\x09\x01f\x01v\x17\x01b\x01x"), "key a hash v12; key b hash v12"},
	{"Valkey's field TTLs", valkeyFile("\x16\x01h\x01\x01f\x01v" + millis(-1) + aKey), "key h hash v80; key k string v10"},
	{
		"stream of Redis 5",
		redisFile("\x0f\x01s\x00\x00\x01\x01\x01\x01g\x01\x01\x01" + rawID + millis(1) + "\x01\x01\x01c" + millis(1) + "\x01" + rawID),
		"key s stream v10",
	},
	{
		"stream of Redis 8.6",
		redisFile("\x1a\x01s" + strings.Repeat("\x00", 9) + "\x01\x01g\x00\x00\x00\x00\x00\x09\x09\x01\x01p\x01\x01i\x01\x01\x01\x00"),
		"key s stream v13",
	},
	{"empty", redisFile("\x02\x01a\x00\x10\x01b" + noElements + "\x12\x01c\x01\x02" + noElements), "empty a set; empty b hash; empty c list"},
	{"partly empty", redisFile("\x12\x01l\x02\x01\x07element\x02" + noElements), "key l list v10"},
	{
		"slot import", valkeyFile("\xf3\x03job\x01" + length(7629) + length(7629) + aKey + "\x00\x01a\x00"),
		"unsupported k string; key a string v10",
	},
}

func TestValidFiles(t *testing.T) {
	for _, c := range validFiles {
		if entries, err := readAll(open(c.data)); err != nil || summary(entries) != c.want {
			t.Errorf("%s: %q, %v; want %q", c.name, summary(entries), err, c.want)
		}
	}
}

func TestTruncation(t *testing.T) {
	for _, c := range validFiles {
		for n := range len(c.data) {
			_, err := readAll(open(c.data[:n]))
			if e, ok := errors.AsType[*Error](err); !ok || e.Offset != int64(n) || !errors.Is(err, ErrTruncated) {
				t.Fatalf("%s, cut at %d: %v", c.name, n, err)
			}
		}
	}
}

var invalidFiles = []struct {
	data  string
	cause error
	text  string
}{
	{"<html>\x1b[2J", ErrNotRDB, `it starts with "<html>\x1b[2"`},
	{"REDIS+009\xff", ErrNotRDB, "starts with"},
	{"*2\r\n$6\r\nSELECT\r\n", ErrNotRDB, "append-only file"},
	{"REDIS0000\xff", ErrVersion, "version 0"},
	{"REDIS0080\xff", ErrVersion, "version 80"},
	{"VALKEY079\xff", ErrVersion, "version 79"},
	{redisFile(aKey) + "*1\r\n", ErrTrailing, "append-only file"},
	{redisFile(aKey) + "\x00", ErrTrailing, "offset 23"},
	{strings.Replace(redisFile(aKey), "v", "w", 1), ErrChecksum, "offset 23"},
	{redisFile(aKey + "\x63"), ErrCorrupt, "offset 15: corrupt RDB data: unknown value type or opcode 99"},
	{valkeyFile("\x18\x01h"), ErrCorrupt, "opcode 24"},
	{redisFile("\x00\x02k\n\x82"), ErrCorrupt, `offset 14, key "k\n": corrupt RDB data: invalid length encoding 0x82`},
	{redisFile("\x00" + text(strings.Repeat("k", 999)) + "\x82"), ErrCorrupt, `k"...: `},
	{redisFile("\x00\xc3\x02\x09\xff\xff"), ErrCorrupt, "compressed string"},
	{redisFile("\x00\xc3\x01" + length(maxText) + "x"), ErrCorrupt, "cannot expand"},
	{redisFile("\x00" + length(maxText+1)), ErrCorrupt, "the limit is"},
	{redisFile("\x00" + length(maxText)), ErrTruncated, "offset 24"},
	{redisFile("\x00\x01k" + length(1<<30)), ErrTruncated, `key "k"`},
	{redisFile("\x00\x01k" + length(1<<64-1)), ErrTruncated, `key "k"`},
	{"REDIS0009\x02\x01k" + length(1<<64-1), ErrTruncated, `key "k"`},
	{redisFile("\xfe" + length(1<<40)), ErrCorrupt, "database number"},
	{redisFile("\x12\x01l\x01\x03"), ErrCorrupt, "list node type 3"},
	{redisFile("\x07\x01m" + moduleID + "\x06"), ErrCorrupt, "item type 6"},
	{redisFile("\x06\x01m" + moduleID), ErrUnsupported, `key "m": unsupported RDB data: module type vectorset`},
	{valkeyFile("\xf3\x00\x01\x00" + length(16384)), ErrCorrupt, "slot range"},
}

// allocated returns how many bytes f allocates in total.
func allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func TestInvalidFiles(t *testing.T) {
	for _, c := range invalidFiles {
		var err error
		if n := allocated(func() { _, err = readAll(open(c.data)) }); n > 1<<20 {
			t.Errorf("%q: allocated %d bytes", c.data, n)
		}
		if !errors.Is(err, c.cause) || !strings.Contains(err.Error(), c.text) {
			t.Errorf("%q: %v; want %v and %q", c.data, err, c.cause, c.text)
		}
	}
}

func TestReadErrorIsFinal(t *testing.T) {
	r := NewReader(bufio.NewReader(iotest.TimeoutReader(iotest.OneByteReader(strings.NewReader(redisFile(aKey))))))
	for range 2 {
		if _, err := r.Next(); !errors.Is(err, iotest.ErrTimeout) {
			t.Errorf("got %v", err)
		}
	}
}

// A primary may send nothing after the RDB, so the reader must not wait for more. What it does send must remain.
func TestConsumesExactlyTheFile(t *testing.T) {
	for _, c := range validFiles {
		for _, buffered := range []string{"", "*1\r\n"} {
			later := strings.NewReader("later")
			src := bufio.NewReader(io.MultiReader(strings.NewReader(c.data+buffered), later))
			r := NewReader(src)
			if err := drain(r); err != io.EOF || later.Len() == 0 || r.Offset() != int64(len(c.data)) {
				t.Errorf("%s: %v at offset %d, %d later bytes unread", c.name, err, r.Offset(), later.Len())
			}
			if rest, _ := io.ReadAll(src); string(rest) != buffered+"later" {
				t.Errorf("%s: %q remains", c.name, rest)
			}
		}
	}
}

func drain(r *Reader) (err error) {
	for err == nil {
		_, err = r.Next()
	}
	return err
}

func TestPayloadsAroundChunkSize(t *testing.T) {
	for n := chunkSize - 17; n <= chunkSize-5; n += 3 {
		value := length(uint64(n)) + strings.Repeat("0123456", n/7+1)[:n]
		e, err := open(redisFile("\x00\x01k" + value)).Next()
		if err != nil {
			t.Fatal(err)
		}
		var got bytes.Buffer
		if written, _ := e.Payload.WriteTo(&got); int(written) != e.Payload.Len() || got.String() != withChecksum("\x00"+value+"\x0a\x00") {
			t.Errorf("wrong payload for a string of %d bytes", n)
		}
	}
}

func TestLargeValuesAreHeldOnce(t *testing.T) {
	const elements, size = 16 << 10, 16 << 20
	list := "\x01\x01l" + length(elements) + strings.Repeat(length(1022)+strings.Repeat("x", 1022), elements)
	r := open(redisFile(list + aKey + list))
	var err error
	if n := allocated(func() { err = drain(r) }); err != io.EOF || n > size+8*chunkSize {
		t.Errorf("allocated %d bytes for values of %d: %v", n, size, err)
	}
}

func TestMaxPayload(t *testing.T) {
	r := open(redisFile("\x00\x01a\x02vv" + "\x01\x01b\x02\x00\x00" + aKey))
	r.MaxPayload = 13
	entries, err := readAll(r)
	if got := summary(entries); err != nil || got != "unsupported a string; unsupported b list; key k string v10" {
		t.Fatalf("%s, %v", got, err)
	}
	if got := entries[0].Reason; got != "the value has 14 bytes, and the limit is 13" {
		t.Error(got)
	}
}

func TestNoAllocationPerKey(t *testing.T) {
	keys := "\xfc" + millis(77) + aKey + "\x04\xc1\x01\x01\x01\x01f\x01v" + "\x12" + text(strings.Repeat("k", 40)) + "\x01\x02\x01x" +
		"\x0f\x01s\x00\x00\x00\x00\x01\x01g\x00\x00\x00\x00"
	r := open(redisFile(strings.Repeat(keys, 1001)))
	if n := testing.AllocsPerRun(1000, func() {
		for range 4 {
			if _, err := r.Next(); err != nil {
				t.Fatal(err)
			}
		}
	}); n != 0 {
		t.Errorf("%v allocations for four keys", n)
	}
}

func TestSetDump(t *testing.T) {
	var e Entry
	err := e.SetDump([]byte(withChecksum(keyMetadata + "\x02\x02\x01a" + text(strings.Repeat("b", 99)) + "\x0e\x00")))
	if err != nil || e.Type != "set" || e.Elements != 2 || e.Size != 100 || e.Payload[0][0] != byte(rdb.TypeSet) {
		t.Fatalf("%+v, %v", e, err)
	}
	if _, err := rdb.Open(e.Payload[0], 0); err != nil {
		t.Error(err)
	}
	for dump, want := range map[string]error{
		"":                                 ErrTruncated,
		withChecksum("\x00\x05v\x0a\x00"):  ErrTruncated,
		withChecksum("\x00\x01vv\x0a\x00"): ErrCorrupt,
		withChecksum("\x28\x01v\x0f\x00"):  rdb.ErrFormat,
		"\xf3\x00\x00\x00\x0e\x00checksum": ErrChecksum,
	} {
		if err := e.SetDump([]byte(dump)); !errors.Is(err, want) {
			t.Errorf("%q: %v, want %v", dump, err, want)
		}
	}
}

// The result must not depend on how the input is split into reads, and each payload must be a value of the file.
func FuzzReader(f *testing.F) {
	for _, c := range validFiles {
		f.Add(c.data)
	}
	for _, c := range invalidFiles {
		f.Add(c.data)
	}
	f.Add(newerRedisFile)
	f.Add(newerValkeyFile)
	f.Fuzz(func(t *testing.T, data string) {
		for _, version := range []string{"\x0e\x00", "\x11\x00", "\x51\x00"} {
			_ = new(Entry).SetDump([]byte(withChecksum(data[min(len(data), headerSize):] + version))) // must not panic
		}
		want, wantErr := readAll(open(data))
		got, err := readAll(NewReader(bufio.NewReaderSize(iotest.OneByteReader(strings.NewReader(data)), 16)))
		if !reflect.DeepEqual(got, want) || fmt.Sprint(err) != fmt.Sprint(wantErr) { //nolint:govet // SpoolErr is nil for values this small
			t.Fatalf("byte by byte: %v, %v; at once: %v, %v", got, err, want, wantErr)
		}
		for _, e := range got {
			if e.Kind != Key {
				continue
			}
			p, again := e.Payload[0], e
			copied := data[e.Offset] == p[0] && strings.Contains(data[e.Offset:], string(p[1:len(p)-10]))
			if _, err := rdb.Open(p, 0); err != nil || !copied && !rdbconv.IsTemplateHash(rdb.Type(data[e.Offset])) {
				t.Fatalf("payload %q: %v", p, err)
			}
			if err := again.SetDump(p); err != nil || !reflect.DeepEqual(again, e) { //nolint:govet // likewise
				t.Fatalf("SetDump gives %v, %v; want %v", again, err, e)
			}
		}
	})
}

func BenchmarkReader(b *testing.B) {
	for _, size := range []int{100, 100_000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			keys := 10 << 20 / size
			data := redisFile(strings.Repeat("\x00\x0bkey:1234567"+length(uint64(size))+strings.Repeat("x", size), keys))
			b.SetBytes(int64(len(data)))
			for b.Loop() {
				if err := drain(NewReader(bufio.NewReaderSize(strings.NewReader(data), 256<<10))); err != io.EOF {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N*keys), "ns/key")
		})
	}
}
