package split

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/rdb"
)

// Package scan tests the encodings of current servers, with real ones.

const (
	ziplist    = "\x10\x10\x00\x00\x00\x0d\x00\x00\x00\x02\x00\x00\x01a\x03\xf8\xff" // "a" and 7
	withExpiry = "\x0e\x0e\x00\x00\x00\x03\x00\x81a\x02\x07\x01\x09\x01\xff"         // a listpack of "a", 7 and 9
	word9      = "\x09\x00\x00\x00\x00\x00\x00\x00"
	id5        = "\x00\x00\x00\x00\x00\x00\x00\x05\x00\x00\x00\x00\x00\x00\x00\x01"

	testLimit = 64
)

// examples maps a type and a value to the end of its commands.
var examples = map[string]string{
	"\x00\x00":              "SET k ;",
	"\x01\x02\x01a\xc0\x07": "RPUSH k a 7;",
	"\x0a" + ziplist:        "RPUSH k a 7;",
	"\x0e\x01" + ziplist:    "RPUSH k a 7;",
	"\x0c" + ziplist:        "ZADD k 7 a;",
	"\x03\x01\x01a\xff":     "ZADD k -Inf a;",
	"\x0d" + ziplist:        "HSET k a 7;",
	"\x17" + withExpiry:     "HSET k a 7;HPEXPIREAT k 9 FIELDS 1 a;",
	"\x0f\x00\x00\x05\x01\x01\x01g\x05\x01\x01" + id5 + word9 + "\x03\x01\x01c" + word9 + "\x01" + id5: "XCLAIM k g c 0 5-1 TIME 9 " +
		"RETRYCOUNT 3 FORCE JUSTID;XTRIM k MAXLEN 0;XSETID k 0-0;XSETID k 5-1 ENTRIESADDED 0 MAXDELETEDID 0-0;",
}

func commands(value string) (string, error) {
	var all strings.Builder
	err := Commands(rdb.AppendFooter([]byte(value), 0), "k", testLimit, func() {}, func(args []string) error {
		all.WriteString(strings.Join(args, " ") + ";")
		return nil
	})
	return all.String(), err
}

func TestOldEncodings(t *testing.T) {
	for value, want := range examples {
		if got, err := commands(value); err != nil || !strings.HasSuffix(got, want) {
			t.Errorf("%q: %q, %v", value, got, err)
		}
		for n := range len(value) {
			if _, err := commands(value[:n]); err == nil {
				t.Errorf("%q is accepted", value[:n])
			}
		}
	}
}

func TestElementAboveLimit(t *testing.T) {
	_, err := commands(string(rdb.AppendString([]byte{byte(rdb.TypeList), 1}, make([]byte, testLimit+1))))
	if err == nil || !strings.Contains(err.Error(), "proto-max-bulk-len") {
		t.Error(err)
	}
}

func TestSkippingAStreamTrims(t *testing.T) {
	const nodes, nodesPerTrim = 12, 4
	node := make([]byte, trimBytes/nodesPerTrim)
	rand.NewChaCha8([32]byte{}).Read(node) // so that it is not compressed
	value := []byte{byte(rdb.TypeStreamListpacks), nodes}
	for range nodes {
		value = rdb.AppendString(rdb.AppendString(value, []byte(id5)), node)
	}
	trims := 0
	err := Commands(rdb.AppendFooter(value, 0), "k", testLimit, func() { trims++ }, nil)
	if err == nil || trims != nodes/nodesPerTrim { // the value ends after its nodes
		t.Errorf("%d calls of trim; %v", trims, err)
	}
}

func FuzzCommands(f *testing.F) {
	for value := range examples {
		f.Add(value)
	}
	f.Fuzz(func(_ *testing.T, value string) { _, _ = commands(value) })
}
