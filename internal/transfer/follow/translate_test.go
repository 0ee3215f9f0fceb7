package follow

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
	"github.com/ringcache/ringcache/internal/transfer/propagated"
	"github.com/ringcache/ringcache/internal/transfer/psync"
)

const (
	unchanged = "unchanged"
	dropped   = ""
)

func TestTranslate(t *testing.T) {
	server := &peer{dial: endpoint.Endpoint{Addr: testenv.Redis8.Start(t)}.Dial}
	defer server.close()
	commands, err := loadCommands(t.Context(), server)
	if err != nil {
		t.Fatal(err)
	}
	delete(commands, "ARSET")
	commands["JSON.MSET"] = commandInfo{write: true, first: 1, last: -1, step: 3}
	check := func(tr translator, cases map[string]any) {
		t.Helper()
		tr.commands, tr.filter.source = commands, server
		for line, want := range cases {
			var b batch
			err := tr.translate(t.Context(), &b, psync.Command{Args: strings.Fields(line)})
			var got []string
			for _, c := range b.commands {
				got = append(got, strings.TrimPrefix(fmt.Sprint(c.DB, ":", strings.Join(c.Args, " ")), "0:"))
			}
			if want == unchanged {
				want = line
			}
			if wantErr, _ := want.(error); !errors.Is(err, wantErr) || err == nil && strings.Join(got, "; ") != want {
				t.Errorf("%s: %q, %v; want %v", line, got, err, want)
			}
		}
	}
	check(translator{}, map[string]any{
		"XGROUP create x g $":                   unchanged,
		"SET a 1 IFEQ":                          "SET a 1",
		"SET a 1 GET ifne PXAT PXAT 5":          "SET a 1 PXAT 5",
		"SET a 1 IFEQ 0 KEEPTTL":                "SET a 1 KEEPTTL",
		"SET a 1 IFEQ KEEPTTL":                  propagated.ErrAmbiguous,
		"LSET l -2 x":                           unchanged,
		"LSET l 4294967297 x":                   "LSET l 1 x",
		"LSET l 9223372036854775807 x":          "LSET l -1 x",
		"HPERSIST h any 1 f":                    "HPERSIST h FIELDS 1 f",
		"HGETDEL h any 1 f":                     "HGETDEL h FIELDS 1 f",
		"PFCOUNT a":                             unchanged,
		"FLUSHALL":                              unchanged,
		"PUBLISH a b":                           dropped,
		"RESTORE-ASKING a 0 x":                  "RESTORE a 0 x",
		"XADD x MAXLEN = 1 limit 9 1-0 LIMIT 2": "XADD x MAXLEN = 1 1-0 LIMIT 2",
		"XADD x IDMP LIMIT LIMIT 1-0 a b":       unchanged,
		"XTRIM x ACKED LIMIT 9 MINID = 1-0":     "XTRIM x ACKED MINID = 1-0",
		"FUNCTION load code":                    "FUNCTION LOAD REPLACE code",
		"FUNCTION RESTORE dump APPEND":          "FUNCTION RESTORE dump REPLACE",
		"ARSET a 0 x":                           errUnsupported,
		"CONFIG SET maxmemory 1":                errUnsupported,
		"EVAL script 0":                         errScript,
	})
	check(translator{sharded: true}, map[string]any{
		"FLUSHDB": errShardFlush, "FUNCTION FLUSH": unchanged, "RESTORE-ASKING a 0 x": endpoint.ErrTopology,
	})
	check(translator{merge: true}, map[string]any{
		"FLUSHALL": errMergeFlush, "SWAPDB 0 1": errMergeFlush, "FUNCTION RESTORE dump flush": errMergeFlush,
	})
	check(translator{filter: commandFilter{Filter: transfer.Filter{Databases: []int{0, 2}, Match: []string{"in*"}}}}, map[string]any{
		"SET in out":                    unchanged,
		"SET out in":                    dropped,
		"ARSET out 0 x":                 dropped,
		"XGROUP CREATE out in $":        dropped,
		"DEL out in out2":               "DEL in",
		"MSETNX out in in out":          "MSETNX in out",
		"MSETEX 2 out 1 in 2 NX PXAT 5": "MSETEX 1 in 2 NX PXAT 5",
		"JSON.MSET out $ 1 in $ 2":      "JSON.MSET in $ 2",
		"RENAME in out":                 "DEL in",
		"RENAME out in":                 errCrossesFilter,
		"MOVE in 1":                     "DEL in",
		"MOVE in 2":                     unchanged,
		"COPY in in2 REPLACE db 1":      dropped,
		"LMOVE in out LEFT LEFT":        errCrossesFilter,
		"ZUNIONSTORE in 1 in2":          unchanged,
		"ZUNIONSTORE in 2 in2 out":      errCrossesFilter,
		"ZUNIONSTORE out 1 in":          dropped,
		"SORT in BY nosort STORE in2":   unchanged,
		"SORT in BY w* STORE in2":       errCrossesFilter,
		"SORT in BY w* STORE out":       dropped,
		"FLUSHALL":                      "FLUSHDB; 2:FLUSHDB",
		"SWAPDB 0 1":                    errCrossesFilter,
		"FUNCTION FLUSH":                errMergeFlush,
		"SWAPDB 1 3":                    dropped,
	})
}

func FuzzTranslate(f *testing.F) {
	for _, line := range []string{
		"MSETEX 2 in 1 out 2 NX", "COPY in in2 DB 1", "XADD in MAXLEN = 1 LIMIT 2 1-0 a b",
		"FUNCTION RESTORE x", "MSET out 1 in", "SWAPDB 1", "SET in 1 IFEQ PXAT 5", "DEL out in",
	} {
		f.Add(line)
	}
	oneKey := commandInfo{write: true, first: 1, last: 1, step: 1}
	table := commandTable{"MSETEX": oneKey, "COPY": oneKey, "XADD": oneKey, "MSET": oneKey, "DEL": oneKey}
	f.Fuzz(func(t *testing.T, line string) {
		tr := translator{commands: table, filter: commandFilter{Filter: transfer.Filter{Match: []string{"in*"}}, commands: table}}
		if strings.HasPrefix(line, "SORT") {
			return // would ask the source
		}
		var b batch
		if err := tr.translate(context.Background(), &b, psync.Command{Args: strings.Split(line, " ")}); err != nil && b.commands != nil {
			t.Errorf("%v despite %v", b.commands, err)
		}
	})
}

func TestBatchesEndBetweenTransactions(t *testing.T) {
	const multi, exec, unknown = "*1\r\n$5\r\nMULTI\r\n", "*1\r\n$4\r\nEXEC\r\n", "*1\r\n$1\r\nX\r\n"
	const limit = 1000
	const small = "*2\r\n$3\r\nDEL\r\n$1\r\na\r\n"
	large := fmt.Sprintf("*2\r\n$3\r\nDEL\r\n$%d\r\n%s\r\n", limit, strings.Repeat("k", limit))
	tr := &translator{commands: commandTable{"DEL": {write: true}}}
	for i, c := range []struct {
		taken, rest  string
		received     int64
		open, failed bool
	}{
		{taken: small + small, rest: small, received: 2 * int64(len(small))},
		{taken: multi + small + small + exec, rest: small, received: 1},
		{taken: multi + large + small + exec, rest: small, received: math.MaxInt64},
		{taken: multi + strings.Repeat(large, 2), rest: small + exec, open: true},
		{taken: small, rest: multi + small + unknown + exec, received: math.MaxInt64, failed: true},
	} {
		b := readBatch(t.Context(), psync.NewStream(strings.NewReader(c.taken+c.rest), 0, 0), func() int64 { return c.received }, limit, tr)
		if b.end != int64(len(c.taken)) || len(b.commands) != strings.Count(c.taken, "DEL") || b.inTransaction != c.open || (b.err != nil) != c.failed {
			t.Errorf("case %d: %d commands up to %d, open %t, %v", i, len(b.commands), b.end, b.inTransaction, b.err)
		}
	}
}

func TestBatchesLimitPops(t *testing.T) {
	pops := strings.NewReader(strings.Repeat("*2\r\n$4\r\nLPOP\r\n$1\r\na\r\n", 2*costlyPerBatch))
	tr := &translator{commands: commandTable{"LPOP": {write: true}}}
	if b := readBatch(t.Context(), psync.NewStream(pops, 0, 0), pops.Size, batchBytes, tr); len(b.commands) != costlyPerBatch {
		t.Errorf("%d commands, %v", len(b.commands), b.err)
	}
}
