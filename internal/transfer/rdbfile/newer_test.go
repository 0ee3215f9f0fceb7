package rdbfile

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/rdbconv"
	"github.com/ringcache/ringcache/server/rdb"
)

const (
	aTemplate    = "\xf2\x07\x02\x01a\x02bb"
	packedValues = "\x0f\x0f\x00\x00\x00\x03\x00\x07\x01\x81x\x02\x81y\x02\xff" // the ID 7, x and y
	plainHash    = "\x04\x02\x01a\x01x\x02bb\x01y"
)

func fileOf(header, records string) string { return withChecksum(header + records + "\xff") }
func dumpOf(value string, version uint16) []byte {
	return rdbconv.AppendFooter([]byte(value), version)
}

var (
	newerRedisFile = fileOf("REDIS0017", aTemplate+
		"\x1d\x01a\x01\x02\x01a\x02bb"+packedValues+"\x1e\x01b"+packedValues+"\x1f\x01c\x01\x02\x01a\x02bb\x01x\x01y"+
		"\xfc"+millis(5)+"\xf1\x20\x01d\x07\x01x\x01y"+
		"\x21\x01e\x09\x03abc"+"\x22\x01f"+millis(5)+packedValues+"\x23\x01g"+millis(5)+"\x01\x01\x01m"+"\x00\x01h\x01v")
	newerValkeyFile = fileOf("VALKEY081", "\x17\x01p\x01\x01/\x01\x01f\x01v"+"\x16\x01h\x01\x01f\x01v"+millis(-1))
)

func TestNewerFiles(t *testing.T) {
	key := func(name, value string, version uint16) string {
		return fmt.Sprintf("%s %q", name, dumpOf(value, version))
	}
	for data, want := range map[string][]string{
		newerRedisFile: {
			key("a", plainHash, 10), key("b", plainHash, 10), key("c", plainHash, 10), " BLESS (protection from eviction) ",
			key("d", plainHash, 10) + " until 5", "e bitmap compressed bitmaps are not supported", "f set " + noMemberTTLs,
			"g set " + noMemberTTLs, key("h", "\x00\x01v", 10),
		},
		newerValkeyFile:           {"p pathhash path hashes are not supported", key("h", "\x16\x01\x01f\x01v"+millis(-1), 80)},
		fileOf("REDIS0079", aKey): {key("k", "\x00\x01v", 10)},
		fileOf("VALKEY999", aKey): {key("k", "\x00\x01v", 10)},
	} {
		entries, err := readAll(open(data))
		var got []string
		for _, e := range entries {
			line := fmt.Sprintf("%s %s %s", e.Key, e.Type, e.Reason)
			if e.Kind == Key {
				line = fmt.Sprintf("%s %q", e.Key, e.Payload[0])
			}
			if e.ExpireAt != 0 {
				line += fmt.Sprint(" until ", e.ExpireAt)
			}
			got = append(got, line)
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%.9s: %v\n%q, want\n%q", data, err, got, want)
		}
	}
}

func TestUnknownCodesAreNamed(t *testing.T) {
	for data, want := range map[string]string{
		fileOf("REDIS0018", "\x28\x01k"):       `key "k": unsupported RDB data: unknown value type or opcode 40 in RDB version 18; to copy`,
		fileOf("REDIS0018", "\xf0\x01k"):       "offset 10: unsupported RDB data: unknown value type or opcode 240 in RDB version 18",
		fileOf("REDIS0018", "\x28\x82"):        "opcode 40",
		fileOf("REDIS0009", "\x1e\x01k"):       "opcode 30 in RDB version 9", // Dragonfly's JSON
		fileOf("REDIS0015", "\x21\x01k"):       "opcode 33 in RDB version 15",
		fileOf("REDIS0014", aTemplate):         "opcode 242 in RDB version 14",
		fileOf("VALKEY081", aTemplate):         "opcode 242 in RDB version 81",
		fileOf("VALKEY080", "\x17\x01k\x00"):   "opcode 23 in RDB version 80",
		fileOf("VALKEY082", "\x18\x01k\x01\v"): "opcode 24 in RDB version 82",
	} {
		_, err := readAll(open(data))
		if _, ok := errors.AsType[*rdb.UnknownError](err); !ok || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v; want %q", data, err, want)
		}
	}
}

// Every code that the rule admits needs a reader, and none may panic.
func TestEveryKnownCodeIsRead(t *testing.T) {
	for _, header := range []string{"REDIS0009", "REDIS0079", "VALKEY999"} {
		for code := range 255 {
			if _, err := readAll(open(header + string([]byte{byte(code), 0}))); err == nil {
				t.Errorf("%s, code %d: a truncated file is accepted", header, code)
			}
		}
	}
}

func TestBadTemplates(t *testing.T) {
	for records, want := range map[string]string{aTemplate + aTemplate: "ID 7 is repeated", "\x1e\x01k" + packedValues: "the ID 7"} {
		if _, err := readAll(open(fileOf("REDIS0015", records))); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v; want %q", records, err, want)
		}
	}
	r := open(fileOf("REDIS0015", aTemplate+"\x1e\x01k"+packedValues))
	r.MaxPayload = 20
	if entries, err := readAll(r); err != nil || entries[0].Reason != "the value has 21 bytes, and the limit is 20" {
		t.Errorf("%+v, %v", entries, err)
	}
}

func TestTemplatesCannotExpandWithoutLimit(t *testing.T) {
	const nameBytes, keys = 1 << 20, 1 << 14 // 16 GB from a file of about 1 MB
	template := "\xf2\x07\x01" + length(nameBytes) + strings.Repeat("n", nameBytes)
	r := open(fileOf("REDIS0015", template+strings.Repeat("\x20\x01k\x07\x00", keys)))
	r.MaxPayload = 20 // so that nothing is copied
	if entries, err := readAll(r); !errors.Is(err, errTemplateExpansion) || len(entries) < freeOutputBytes/nameBytes {
		t.Errorf("%d keys: %v", len(entries), err)
	}
}

func TestSetNewerDump(t *testing.T) {
	for from, want := range map[string][]byte{
		string(dumpOf("\x00\x01v", 81)):                                        dumpOf("\x00\x01v", 10),
		string(dumpOf(keyMetadata+"\x1d\x01\x02\x01a\x02bb"+packedValues, 15)): dumpOf(plainHash, 10),
	} {
		var e Entry
		if err := e.SetDump([]byte(from)); err != nil || string(e.Payload[0]) != string(want) {
			t.Errorf("%q: %q, %v", from, e.Payload, err)
		}
	}
	if err := new(Entry).SetDump([]byte("\x00\x01v\x0f\x00checksum")); !errors.Is(err, ErrChecksum) {
		t.Errorf("a damaged payload gets a new checksum: %v", err)
	}
}
