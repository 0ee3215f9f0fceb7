//go:build front_portable

package roundtrips

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"

	table "github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// seeds create a key of the type that a group of commands needs.
var seeds = map[string]string{
	"string": "SET %s 1", "generic": "RPUSH %s 1 2", "list": "RPUSH %s 1 2", "set": "SADD %s 1 2", "hash": "HSET %s 1 1",
	"sorted-set": "ZADD %s 1 1", "geo": "GEOADD %s 1 1 1", "hyperloglog": "PFADD %s 1", "bitmap": "SET %s 1",
	"stream": "XGROUP CREATE %s 1 0 MKSTREAM", "json": "JSON.SET %s $ [1]",
}

// calls replace the call that is derived from a command's syntax, where that would be routed differently from a
// real one. An error that the primary returns does not matter.
var calls = map[string][]string{
	"eval":       {"EVAL return(redis.call('RPUSH',KEYS[1],1)) 1 {@}a"},
	"eval_ro":    {"EVAL_RO return(redis.call('GET',KEYS[1])) 1 {@}a"},
	"evalsha":    {"EVALSHA " + digest(countScript) + " 1 {@}a"},
	"evalsha_ro": {"EVALSHA_RO " + digest(countScript) + " 1 {@}a"},
	"fcall":      {"FCALL count 1 {@}a"},
	"fcall_ro":   {"FCALL_RO count 1 {@}a"},
	"msetex":     {"MSETEX 2 {@}1 v {@}2 v"},
	"xread":      {"XREAD STREAMS {@}1 {@}2 0 0"},
	"xreadgroup": {"XREADGROUP GROUP 1 1 STREAMS {@}1 {@}2 > >"},

	"sort":              {"SORT {@}1", "SORT {@}1 STORE {@}2", "SORT {@}1 BY {@}* STORE {@}2"},
	"georadius":         {"GEORADIUS {@}1 1 1 1 km STORE {@}2"},
	"georadiusbymember": {"GEORADIUSBYMEMBER {@}1 1 1 km STORE {@}2"},
	"geosearch":         {"GEOSEARCH {@}1 FROMMEMBER 1 BYRADIUS 1 km"},
	"geosearchstore":    {"GEOSEARCHSTORE {@}1 {@}2 FROMMEMBER 1 BYRADIUS 1 km"},
}

// TestVirtualEveryCommandSharesRoundTrips pipelines each command that has keys and does not block. Each call has a slot
// of its own.
func TestVirtualEveryCommandSharesRoundTrips(t *testing.T) {
	const depth, limit = 100, 20
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for name, start := range map[string]func(*testing.T) []*nodetest.Node{
		"replicas":    func(t *testing.T) []*nodetest.Node { return startNodes(t, rtt) },
		"no replicas": func(t *testing.T) []*nodetest.Node { return startPrimaries(t, rtt) },
	} {
		t.Run(name, func(t *testing.T) {
			subtest := t.Run
			nodetest.InVirtualTime(t, func(t *testing.T) {
				nodes := start(t)
				warmUp(newCluster(t, nodes))
				for _, call := range singleSlotCalls(t) {
					subtest(call.line, func(t *testing.T) {
						work := once(cmd(call.line, "...").times(depth)).after(call.seed.times(depth))
						trips := work(newCluster(t, nodes)) / rtt
						if t.Logf("%d round trips, limit %d", trips, limit); trips > limit {
							t.Error("too many round trips")
						}
					})
				}
			})
		})
	}
}

// call is a command line whose keys are {@}1, {@}2 and so on, and the request that creates those keys.
type call struct {
	line string
	seed request
}

func singleSlotCalls(t *testing.T) (list []call) {
	t.Helper()
	commands := all.NewTable(nil)
	for i := range commands.Len() {
		row := commands.At(i)
		if !row.Keyed() || row.IsInternal() || row.Op == table.OpMigrate { // MIGRATE waits for another server
			continue
		}
		lines := calls[row.FullName()]
		if lines == nil {
			words := []string{strings.ReplaceAll(row.FullName(), "|", " ")}
			lines = []string{strings.Join(appendRequired(words, row.Params), " ")}
		}
		for _, line := range lines {
			var args [][]byte
			for word := range strings.FieldsSeq(line) {
				args = append(args, []byte(word))
			}
			if !row.ArityOK(len(args)) {
				t.Errorf("%q is no valid call", line)
			} else if !row.MayBlock(args) {
				list = append(list, call{line, seedOf(row, line)})
			}
		}
	}
	return list
}

// appendRequired appends the required parameters. It takes the first of each choice, and two keys of a list.
func appendRequired(words []string, params []table.Param) []string {
	for _, p := range params {
		if p.Optional {
			continue
		}
		if p.Token != "" {
			words = append(words, p.Token)
		}
		switch {
		case p.Type == table.TypeKey:
			if words = appendKey(words); p.Multiple {
				words = appendKey(words)
			}
		case p.Type == table.TypeOneOf:
			words = appendRequired(words, p.Sub[:1])
		case p.Type == table.TypeBlock:
			words = appendRequired(words, p.Sub)
		case p.Name == "numkeys":
			words = append(words, "2")
		case p.Name == "path":
			words = append(words, "$")
		case strings.HasSuffix(p.Name, "channel"):
			words = append(words, "@")
		case p.Type != table.TypePureToken:
			words = append(words, "1")
		}
	}
	return words
}

func appendKey(words []string) []string {
	return append(words, "{@}"+strconv.Itoa(1+strings.Count(strings.Join(words, ""), "{@}")))
}

// seedOf creates the numbered keys of a line.
func seedOf(row *table.Row, line string) (r request) {
	for i := 1; seeds[row.Group] != "" && strings.Contains(line, "{@}"+strconv.Itoa(i)); i++ {
		r = r.then(fmt.Sprintf(seeds[row.Group], "{@}"+strconv.Itoa(i)), "...")
	}
	return r
}
