package follow

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/rdb"
)

func TestNewerPayloadsAreConverted(t *testing.T) {
	const footer = "\x11\x00\x00\x00\x00\x00\x00\x00\x00\x00" // version 17, without a checksum
	tr := translator{commands: commandTable{"RESTORE": {write: true}}}
	for _, verb := range []string{"RESTORE", "RESTORE-ASKING"} {
		got, err := tr.rewrite([]string{verb, "k", "0", "\x1f\x01\x01\x01f\x01v" + footer, "REPLACE"})
		if err != nil || got[3] != string(rdb.AppendFooter([]byte("\x04\x01\x01f\x01v"), 0)) {
			t.Errorf("%s: %q, %v", verb, got, err)
		}
	}
	for value, want := range map[string]string{"\x28": "opcode 40 in RDB version 17", "\x21\x01\x01x": "its type is bitmap"} {
		if _, err := tr.rewrite([]string{"RESTORE", "k", "0", value + footer}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v; want %q", value, err, want)
		}
	}
}
