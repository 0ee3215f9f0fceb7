package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/transfer"
)

// What DUMP and BF.SCANDUMP of Redis 8.8 give after BF.INSERT f CAPACITY 2 NONSCALING ITEMS a.
const (
	bloomValue = "\x81\x30\x16\xe5\xa2\x89\xbe\xf8\x04\x02\x01\x02\x01\x02\x0d\x02\x02\x02\x02\x04\x7b\x14\xae\x47\xe1" +
		"\x7a\x84\x3f\x02\x07\x04\x88\x16\x8a\xc5\x8c\x2b\x23\x40\x02\x40\x40\x02\x00\x05\x08\x00\x44\x00\x88" +
		"\x00\x10\x01\x20\x02\x01\x00"
	bloomHeader = "\x01\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x0d\x00\x00\x00\x02\x00\x00\x00\x08\x00\x00\x00\x00" +
		"\x00\x00\x00\x40\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x7b\x14\xae\x47\xe1\x7a" +
		"\x84\x3f\x88\x16\x8a\xc5\x8c\x2b\x23\x40\x07\x00\x00\x00\x02\x00\x00\x00\x00\x00\x00\x00\x00"
	bloomBits = "\x00\x44\x00\x88\x00\x10\x01\x20"

	rdbBloom = "\x07\x01f" + bloomValue
)

// rdbJSON is the key j with jsonText, as Redis 8.8 saves it. A node writes an older version of the format.
const (
	jsonText = `{"z":[1,2],"a":"x"}`
	rdbJSON  = "\x07\x01j\x81\x45\xe2\x52\x38\xdf\x91\x2c\x04\x05\x0c\xa2\x61\x7a\xd8\x48\x42\x01\x02\x61\x61\x61\x78\x00"
)

func (s realServer) filterHas(items ...string) {
	s.t.Helper()
	for _, item := range items {
		if s.do("BF.EXISTS f", item).Int != 1 {
			s.t.Errorf("the filter lacks %s", item)
		}
	}
}

func TestImportValueType(t *testing.T) {
	target, file := startTarget(t), rdbPath(t, rdbBloom, rdbJSON, rdbEnd)
	estimate := target.report(file + " --dry-run").Types["MBbloom--"].Memory
	target.imports(file+" --verify", "Verified 2 keys", "exit 0")
	target.replies("JSON.MGET j .", jsonText)
	target.filterHas("a")
	if used := target.do("MEMORY USAGE f").Int; used != estimate {
		t.Errorf("the key takes %d bytes, not %d", used, estimate)
	}
	target.do("BF.ADD f b")
	target.imports(file+" --verify-only", "the values differ", "exit 1")

	newer := rdbPath(t, rdbString("s", "1"), strings.Replace(rdbBloom, "\xf8\x04", "\xf8\x05", 1), rdbEnd)
	target.imports(newer+" --replace", "version 5", "nothing was imported", "exit 1")
	target.filterHas("a", "b")
	target.imports(newer+" --replace --skip-unsupported --verify", "1 unsupported key", "Verified 1 key", "exit 0")
}

func TestImportValueTypeCommands(t *testing.T) {
	var text []byte
	for _, args := range [][]string{
		{"JSON.SET", "j", "$", jsonText},
		{"BF.LOADCHUNK", "f", "1", bloomHeader},
		{"BF.LOADCHUNK", "f", "9", bloomBits},
		{"BF.ADD", "f", "b"},
		{"BF.ADD", "f", "c"}, // fails, because the filter is full
	} {
		text = fmt.Appendf(text, "*%d\r\n", len(args))
		for _, arg := range args {
			text = fmt.Appendf(text, "$%d\r\n%s\r\n", len(arg), arg)
		}
	}
	target, file := startTarget(t), filepath.Join(t.TempDir(), "appendonly.aof")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	target.imports(file+" --verify", "Verified 2 keys", "exit 0")
	target.replies("JSON.MGET j .", jsonText)
	target.filterHas("a", "b")
}

func TestImportValueTypeNeedsTarget(t *testing.T) {
	for want, im := range map[string]*transfer.Import{"nodes are upgraded": {Level: 1}, "needs one RESTORE": {MaxPayload: 50}} {
		err := im.Run(t.Context(), transfer.NewStream("file", strings.NewReader("REDIS0009"+rdbBloom+rdbEnd), 0))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestImportLargeValueType(t *testing.T) {
	testenv.CheckOnly(t, "it copies a value above the size at which collections are split")
	source, target := startTarget(t), startTarget(t)
	source.do("BF.INSERT f CAPACITY 25000000 ITEMS a")
	target.imports("redis://"+source.addr+" --method scan --verify", "Verified 1 key", "exit 0")
	target.filterHas("a")
}
