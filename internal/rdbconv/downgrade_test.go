package rdbconv

import (
	"bytes"
	"errors"
	"testing"

	"github.com/ringcache/ringcache/server/rdb"
)

const (
	tooNew     = "too new"
	noExpiry   = "\xff\xff\xff\xff\xff\xff\xff\xff"
	expiryAt7  = "\x07\x00\x00\x00\x00\x00\x00\x00"
	rawID      = "0123456789abcdef"
	groupsTail = "\x01" + rawID + expiryAt7 + "\x01" + "\x01\x01c" + expiryAt7 + "\x01" + rawID
)

var downgrades = []struct {
	from    string
	version uint16
	to      string // "" if it is unchanged
}{
	{"\x00\x01v", 9, ""},
	{"\x10" + packed(x, minus), 10, ""},
	{"\x10" + packed(x, minus), 9, "\x04\x01\x01x\xc0\xfe"},
	{"\x11" + packed(x, minus), 9, "\x05\x01\x01x\x00\x00\x00\x00\x00\x00\x00\xc0"},
	{"\x12\x02\x02" + packed(x, id) + "\x01\x01y", 10, ""},
	{"\x12\x02\x02" + packed(x, id) + "\x01\x01y", 9, "\x01\x03\x01x\xc0\x07\x01y"},
	{"\x12\x01\x02" + packed(x, "\xf0\xfa\x3f\x00\x00"+long+"\x00\xff\xff"), 14, string(rdb.AppendString([]byte("\x01\x02\x01x"), []byte(long)))},
	{"\x13\x00\x01\x02\x03" + "\x04\x05\x06\x07\x08" + "\x01\x01g\x02\x03" + "\x09" + groupsTail, 9, "\x0f\x00\x01\x02\x03\x01\x01g\x02\x03" + groupsTail},
	{"\x18" + expiryAt7 + "\x02\x01\x01a\x01b\x00\x01c\x01d", 80, "\x16\x02\x01a\x01b" + expiryAt7 + "\x01c\x01d" + noExpiry},
	{"\x19" + expiryAt7 + packed(x, x, id, minus, x, "\x00\x01"), 80, "\x16\x02\x01x\x01x" + expiryAt7 + "\xc0\xfe\x01x" + noExpiry},
	{"\x18any", 11, tooNew},
	{"\x19any", 12, ""},
	{"\x1aany", 12, tooNew},
	{"\x1aany", 13, ""},
	{"\x1bany", 13, tooNew},
	{"\x1bany", 14, ""},
	{"\x1aany", 80, tooNew},
}

func TestDowngrade(t *testing.T) {
	for _, c := range downgrades {
		got, err := Downgrade([]byte(c.from), c.version)
		if errors.Is(err, ErrTooNew) {
			got, err = []byte(tooNew), nil
		}
		if c.to == "" {
			c.to = c.from
		}
		if err != nil || string(got) != c.to {
			t.Errorf("%.80q in version %d: %.80q, %v; want %.80q", c.from, c.version, got, err, c.to)
		}
		if converts := c.to != c.from && c.to != tooNew; converts && len(c.from) < 100 {
			if _, err := Downgrade([]byte(c.from[:len(c.from)-1]), c.version); !errors.Is(err, rdb.ErrFormat) {
				t.Errorf("%.80q without its last byte: %v", c.from, err)
			}
		}
	}
}

func FuzzDowngrade(f *testing.F) {
	for _, c := range downgrades {
		f.Add([]byte(c.from), c.version)
	}
	f.Fuzz(func(t *testing.T, value []byte, version uint16) {
		once, err := Downgrade(value, version)
		if err != nil {
			return
		}
		if rdb.IsValkey(version) && rdb.Type(once[0]) == rdb.TypeValkeyHash { // DUMP has no such type
			return
		}
		if twice, err := Downgrade(once, version); err != nil || !bytes.Equal(once, twice) {
			t.Errorf("%q became %q, and then %q, %v", value, once, twice, err)
		}
	})
}
