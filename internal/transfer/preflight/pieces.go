package preflight

import (
	"context"
	"strings"

	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/scan"
)

// pieceCommands lists, for each type, the commands that write a value in pieces and that read it in pages. K stands for
// a key. The other arguments only satisfy the arity.
var pieceCommands = map[string]struct{ write, read string }{
	"string": {"SET K 0,APPEND K 0", "GETRANGE K 0 0"},
	"list":   {"RPUSH K 0", "LRANGE K 0 0"},
	"set":    {"SADD K 0", "SSCAN K 0"},
	"zset":   {"ZADD K 0 0", "ZRANGE K 0 0"},
	"hash":   {"HSET K 0 0,HDEL K 0,HPEXPIREAT K 0 FIELDS 1 0", "HSCAN K 0,HPEXPIRETIME K FIELDS 1 0"},
	"stream": {
		"XADD K 1 0 0,XSETID K 0,XTRIM K MAXLEN 0,XCLAIM K 0 0 0 0,XNACK K 0 FAIL IDS 1 0",
		"XRANGE K 0 0,XPENDING K 0,XINFO STREAM K,XINFO GROUPS K,XINFO CONSUMERS K 0",
	},
}

// CheckPieces probes the commands for values that are too large for RESTORE. See transfer.Counts.SplitTypes.
func (p Plan) CheckPieces(ctx context.Context, target *scan.Conn, types []string) error {
	if len(types) == 0 {
		return nil
	}
	key := transfer.StagingPrefix + unusedKey()
	lists := []string{"PEXPIRETIME K,PEXPIRE K 0,PEXPIREAT K 0,PERSIST K,RENAME K K,UNLINK K"}
	for _, typ := range types {
		if lists = append(lists, pieceCommands[typ].write); p.Verify {
			lists = append(lists, "TYPE K,MEMORY USAGE K", pieceCommands[typ].read)
		}
	}
	var requests [][]string
	for command := range strings.SplitSeq(strings.Join(lists, ","), ",") {
		requests = append(requests, strings.Fields(strings.ReplaceAll(command, " K", " "+key)))
	}
	err := target.Probe(ctx, 0, []string{"WATCH", key}, []string{"MULTI"}, []string{"EXEC"})
	if err == nil { // MULTI works, so the requests do not run
		err = target.ProbeQueued(ctx, 0, requests...)
	}
	return neededBy("a value that is too large for RESTORE", err)
}
