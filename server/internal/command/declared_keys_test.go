package command

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	redisoracle "github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// keywords are option names that must not confuse key extraction when they are used as keys or values.
var keywords = strings.Fields("store STORE storedist streams STREAMS get by limit count block group noack left asc desc weights aggregate 1 2 0")

// A command must access only the keys that its row declares, since routing and latching depend on them.
func TestOnlyNamedKeysAreTouched(t *testing.T) {
	seed := testenv.Seed(t)
	rnd := rand.New(rand.NewPCG(seed, 1))
	gen := redisoracle.NewGen(seed, redisoracle.Options{CrossSlot: true, Families: []redisoracle.Family{
		redisoracle.Redis8, redisoracle.Valkey9, redisoracle.JSON, redisoracle.Bloom,
		redisoracle.Strings, redisoracle.Keys, redisoracle.Hashes, redisoracle.Lists, redisoracle.Sets, redisoracle.Zsets, redisoracle.Geo,
		redisoracle.Bits, redisoracle.HLLs, redisoracle.Streams, redisoracle.Sort, redisoracle.Sort,
	}})
	cl := newCluster(1)
	c := cl.nodes[0]
	var asked []string
	c.SlotOf = func(key []byte) uint16 {
		asked = append(asked, string(key))
		return testSlot(key)
	}
	check := func(args [][]byte) {
		t.Helper()
		row := testTable.Lookup(args)
		if row == nil || !row.Keyed() || testTable.CheckError(args) != "" {
			return
		}
		pos, err := row.KeyPositions(args, nil)
		if err != nil {
			return
		}
		var named []string
		for _, i := range pos {
			named = append(named, string(args[i]))
		}
		asked, cl.sinks[0].effects = nil, nil
		cl.do(args...)
		for _, key := range asked {
			// SORT also hashes its patterns, to reject those in other slots.
			if !slices.Contains(named, key) && !strings.HasPrefix(row.Name, "sort") {
				t.Fatalf("%s looks for the key %q, and is for %q", redisoracle.Show(args), key, named)
			}
		}
		for _, e := range cl.sinks[0].effects {
			effect := testTable.Lookup(e.args)
			keys, err := effect.KeyPositions(e.args, nil)
			for _, i := range keys {
				if !slices.Contains(named, string(e.args[i])) {
					t.Fatalf("%s has the effect %v, and is for %q", redisoracle.Show(args), e, named)
				}
			}
			if err != nil || len(keys) == 0 {
				t.Fatalf("%s has the effect %v, which names no key", redisoracle.Show(args), e)
			}
		}
	}
	for _, line := range []string{
		"RPUSH l 3 1 2", "SORT l STORE store DESC", "SORT l STORE get", "SORT l STORE by STORE limit", "SORT l LIMIT 0 1 STORE limit ASC",
		"GEOADD g 1 1 m", "GEORADIUS g 1 1 10 km STORE storedist STOREDIST store", "GEORADIUSBYMEMBER g m 10 km STORE store ASC",
		"XADD streams 1 f v", "XGROUP CREATE streams streams 0", "XREADGROUP GROUP streams streams STREAMS streams >",
	} {
		args := bytes.Fields([]byte(line))
		check(args)
	}
	for range 30_000 {
		args := gen.Next()
		for range rnd.IntN(3) {
			if i := 1 + rnd.IntN(max(1, len(args)-1)); i < len(args) {
				args[i] = fmt.Append(nil, keywords[rnd.IntN(len(keywords))])
			}
		}
		check(args)
	}
}

// Buffered effects are flushed only for keyed commands that Execute latches. Every other write needs a PartFn.
func TestAllWritesFlushEffects(t *testing.T) {
	for i := range testTable.Len() {
		// scripts write through other commands
		if row := testTable.At(i); row.Has(Write) && row.PartFn == nil && row.Group != "scripting" &&
			(!row.Keyed() || row.Has(SelfLock)) {
			t.Errorf("%s writes, and its effects would never be sent", row.FullName())
		}
	}
}
