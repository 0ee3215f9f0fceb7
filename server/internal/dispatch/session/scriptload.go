package session

import (
	"bytes"
	"crypto/sha1" // names scripts, as clients expect
	"encoding/hex"
	"strings"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// Inside MULTI, SCRIPT LOAD runs after the commands with keys (see mixed.go). So the first EVALSHA of that script is
// queued as EVAL, which also loads it for later calls.

// noteLoad remembers the script of a queued SCRIPT LOAD, and ignores other commands.
func (m *multi) noteLoad(row *command.Row, args [][]byte) {
	if row.Op != command.OpScriptLoad {
		return
	}
	if m.loaded == nil {
		m.loaded = map[string][]byte{}
	}
	digest := sha1.Sum(args[2])
	m.loaded[hex.EncodeToString(digest[:])] = bytes.Clone(args[2])
	m.localBytes += len(args[2]) + watchedBytes
}

// withSource rewrites the first EVALSHA of a remembered script to EVAL, and returns other commands unchanged.
func (m *multi) withSource(t *command.Table, row *command.Row, args [][]byte, raw []byte) (*command.Row, []byte) {
	if len(m.loaded) == 0 || !row.HasSHA() {
		return row, raw
	}
	digest := strings.ToLower(string(args[1]))
	source, ok := m.loaded[digest]
	if !ok {
		return row, raw
	}
	delete(m.loaded, digest)
	name := strings.Replace(row.Name, "sha", "", 1)
	return t.LookupName(name), resp.AppendCommand(nil, append([][]byte{[]byte(name), source}, args[2:]...))
}
