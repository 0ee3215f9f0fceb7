package rdbconv

import (
	"bytes"
	"encoding/binary"
	"errors"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/rdb"
)

func payload(value string, version uint16) []byte { return AppendFooter([]byte(value), version) }

// packed returns a listpack of encoded elements, as an RDB string.
func packed(elements ...string) string {
	body := strings.Join(elements, "")
	b := binary.LittleEndian.AppendUint32(nil, uint32(len(body)+7))
	b = binary.LittleEndian.AppendUint16(b, uint16(len(elements)))
	return string(rdb.AppendString(nil, append(b, body+"\xff"...)))
}

const (
	countedNames = "\x01\x02\x01a\x02bb"
	plainHash    = "\x04\x02\x01a\x01x\x02bb\x02-2"
	id, x, minus = "\x07\x01", "\x81x\x02", "\xdf\xfe\x02"
)

var (
	packedNames = "\x00" + packed("\x81a\x02", "\x82bb\x03")
	long        = strings.Repeat("z", 16378)
	longHash    = "\x04\x02\x01a\x7f\xfa" + long + "\x02bb\x0570000"
)

var conversions = []struct{ from, to []byte }{
	{payload("\x00\x01v", 14), payload("\x00\x01v", 14)},
	{payload("\x00\x01v", 15), payload("\x00\x01v", 10)},
	{payload("\x00\x01v", 79), payload("\x00\x01v", 10)},
	{payload("\x00\x01v", 999), payload("\x00\x01v", 10)},
	{payload("\x16any", 15), payload("\x16any", 12)},
	{payload("\x16any", 81), payload("\x16any", 80)},
	{payload("\x1bany", 17), payload("\x1bany", 14)},
	{payload("\xf3\x01\x01abc\x00\x00\x01v", 15), payload("\x00\x01v", 10)},
	{payload("\x1d"+countedNames+packed(id, x, minus), 15), payload(plainHash, 10)},
	{payload("\x1d"+packedNames+packed(id, x, minus), 15), payload(plainHash, 10)},
	{payload("\x1f"+countedNames+"\x01x\xc0\xfe", 15), payload(plainHash, 10)},
	{[]byte("\x1f" + packedNames + "\x01x\xc0\xfe\x0f\x00" + strings.Repeat("\x00", 8)), payload(plainHash, 10)},
	{payload("\x1d"+countedNames+packed(id, "\xf0\xfa\x3f\x00\x00"+long+"\x7f\xff", "\xf2\x70\x11\x01\x04"), 15), payload(longHash, 10)},
	{payload("\x1d"+countedNames+packed(id, "\xf0\xfa\x3f\x00\x00"+long+"\x00\xff\xff", "\xf2\x70\x11\x01\x04"), 15), payload(longHash, 10)},
}

func TestPayload(t *testing.T) {
	for _, c := range conversions {
		if got, err := Payload(c.from, 1<<20); err != nil || !bytes.Equal(got, c.to) {
			t.Errorf("%.60q: %.60q, %v; want %.60q", c.from, got, err, c.to)
		}
	}
}

func TestRefusedPayloads(t *testing.T) {
	for _, c := range []struct {
		payload []byte
		text    string
	}{
		{payload("\x00\x01v", 1000), "version or checksum"},
		{[]byte("\x00\x01v\x0f\x00checksum"), "version or checksum"},
		{[]byte("\x00\x01v\x51\x00" + strings.Repeat("\x00", 8)), "version or checksum"},
		{payload("\x28", 18), "opcode 40 in RDB version 18"},
		{payload("\x21", 17), "opcode 33 in RDB version 17"},
		{payload("\x17", 81), "opcode 23 in RDB version 81"},
		{payload("\x1f"+countedNames+"\x01x\x01y", 81), "opcode 31 in RDB version 81"},
		{payload("\x20\x07\x01x", 15), "no hash template has the ID 7"},
		{payload("\x1f\x02", 15), "unknown format 2"},
		{payload("\x1f\x01\x00", 15), "no fields"},
		{payload("\x1f\x01\x81\xff\xff\xff\xff\xff\xff\xff\xff", 15), "truncated"},
		{payload("\x1f"+countedNames+"\x01x\x01yz", 15), "bytes follow"},
		{payload("\x1f"+countedNames+"\x01x\x7f\xfa"+long, 15), "size limit"},
		{payload("\x1d"+countedNames+packed(id, x), 15), "do not match"},
		{payload("\x1d"+countedNames+packed(id, x, x, x), 15), "do not match"},
		{payload("\x1d"+countedNames+packed(x, x, x), 15), "invalid hash template"},
		{payload("\x1d"+countedNames+packed(id, x, "\x81x\x03"), 15), "invalid listpack"},
		{payload("\x1d"+countedNames+packed(id, x, "\x89x\x02"), 15), "invalid listpack"},
	} {
		if _, err := Payload(c.payload, 1000); err == nil || !strings.Contains(err.Error(), c.text) {
			t.Errorf("%.60q: %v; want %q", c.payload, err, c.text)
		}
	}
}

func TestTemplatesAreLimited(t *testing.T) {
	ts := Templates{bytes: maxTemplateBytes - templateOverhead - 10}
	r := rdb.NewReader([]byte("\x01\x01\x01a\x02\x01\x01a"), 100)
	if first, second := ts.Read(&r), ts.Read(&r); first != nil || !errors.Is(second, errTemplateSize) {
		t.Errorf("%v, then %v", first, second)
	}
}

// A converted payload must be intact, of a version that older nodes read, and bounded by the limit.
func FuzzPayload(f *testing.F) {
	const limit = 1 << 16
	for _, c := range conversions {
		f.Add(string(c.from[:len(c.from)-FooterBytes]), Version(c.from))
	}
	f.Fuzz(func(t *testing.T, value string, version uint16) {
		got, err := Payload(payload(value, version), limit)
		if err != nil {
			return
		}
		if _, err := rdb.Open(got, 0); err != nil || rdb.IsNewer(Version(got)) || len(got) > 2*len(value)+4*limit {
			t.Fatalf("%q, %v", got, err)
		}
	})
}
