package command

import (
	"maps"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/rdbconv"
	"github.com/ringcache/ringcache/server/rdb"
)

// wantNoNewerEffect fails if a replica or a journal got a payload that ringcache 0.3.0 refuses.
func wantNoNewerEffect(t *testing.T, cl *cluster) {
	t.Helper()
	for _, e := range cl.sinks[0].effects {
		if IsWord(e.args[0], "restore") && rdb.IsNewer(rdbconv.Version(e.args[3])) {
			t.Errorf("%s is replicated in version %d", e.args[1], rdbconv.Version(e.args[3]))
		}
	}
}

func TestRestoreNewerVersions(t *testing.T) {
	cl := newCluster(1)
	for _, payload := range [][]byte{
		versioned("\x04\x01\x01a\x01v", 15), versioned("\x1f\x01\x01\x01a\x01v", 15),
		versioned("\x16\x01\x00\x01a\x01v", 79), versioned("\x16\x01"+valkeyField("a", -1), 81),
	} {
		cl.text("DEL k")
		if reply := cl.do(args("RESTORE", "k", 0, payload)...); cl.text("HGET k a") != "$1\r\nv\r\n" {
			t.Errorf("%q: %q", payload, reply)
		}
		if !maps.Equal(dump(cl.nodes[0].KS), replayed(t, cl.sinks[0].effects)) {
			t.Errorf("%q: a replica has something else", payload)
		}
	}
	wantNoNewerEffect(t, cl)
	for want, payload := range map[string][]byte{
		"opcode 40 in RDB version 18; copy": versioned("\x28", 18),
		"opcode 23 in RDB version 81; copy": versioned("\x17\x00", 81),
		errDumpFormat + "\r\n":              versioned("\x1f\x01\x02\x01a\x01a\x01v\x01v", 15),
		errPayload:                          []byte("\x00\x01v\x0f\x00checksum"),
	} {
		if reply := string(cl.do(args("RESTORE", "k", 0, payload, "REPLACE")...)); !strings.Contains(reply, want) {
			t.Errorf("%q: %q, want %q", payload, reply, want)
		}
	}
	wantReply(t, cl, "HLEN k", ":1")
}
