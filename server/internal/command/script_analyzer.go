package command

import (
	"crypto/sha1" // names scripts, as clients expect
	"encoding/hex"
	"time"

	"github.com/ringcache/ringcache/server/internal/scripting/engine"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
)

// ScriptAnalyzer checks statically whether scripts use only their declared keys: every call must have a constant name
// and take its keys from KEYS. It caches the results. The zero value is ready to use, by one goroutine.
type ScriptAnalyzer struct {
	bySource, bySHA map[string]Flag
	bytes           int
	due             time.Time // rate limiter: each analysis moves this time ahead by its estimated cost
}

// Limits of a [ScriptAnalyzer], in bytes.
const (
	maxAnalyzedSource  = 4 << 10 // longer sources would stall the event loop
	analyzerCacheBytes = 1 << 20
	analyzerEntryBytes = 200 // cache overhead per script
)

// Analysis is rate-limited, because a client may use more scripts than the cache holds. A script that cannot be
// analyzed now is assumed to use any key.
const (
	analyzerCostPerByte = time.Microsecond // several times the worst real cost
	analyzerBurst       = 16 * time.Millisecond
)

// Analyze returns what the scripts of a command or transaction may do. The result has TouchesArbitraryKeys unless they
// provably use only declared keys, and so always for functions, which can be replaced. Otherwise it has Pushes if they
// may push or publish.
func (a *ScriptAnalyzer) Analyze(t *Table, reg *registry.Registry, row *Row, args [][]byte) (flags Flag) {
	switch {
	case row.IsTransaction():
		for p := readPlan(args); flags&TouchesArbitraryKeys == 0 && p.next(); {
			if row := t.plannedRow(&p); !p.watched() && row != nil && row.Has(scripted) {
				flags |= a.Analyze(t, reg, row, p.args)
			}
		}
		return flags
	case row.CallsFunction() || reg == nil:
	case row.Has(bySHA):
		if flags, known := a.bySHA[string(args[1])]; known {
			return flags
		}
		if source, known := reg.Source(args[1]); known && len(source) <= maxAnalyzedSource {
			return a.analyzeRateLimited(t, source)
		}
	case len(args[1]) <= maxAnalyzedSource:
		if flags, known := a.bySource[string(args[1])]; known {
			return flags
		}
		return a.analyzeRateLimited(t, string(args[1]))
	}
	return TouchesArbitraryKeys
}

// analyzeRateLimited returns the cached result, or analyzes source if the rate limit allows.
func (a *ScriptAnalyzer) analyzeRateLimited(t *Table, source string) Flag {
	if flags, known := a.bySource[source]; known {
		return flags
	}
	now := time.Now()
	if a.due.Sub(now) > analyzerBurst {
		return TouchesArbitraryKeys
	}
	a.due = now.Add(max(a.due.Sub(now), 0) + time.Duration(len(source))*analyzerCostPerByte)
	return a.analyze(t, source)
}

func (a *ScriptAnalyzer) analyze(t *Table, source string) Flag {
	if a.bySource == nil || a.bytes > analyzerCacheBytes {
		a.bySource, a.bySHA, a.bytes = map[string]Flag{}, map[string]Flag{}, 0
	}
	var flags Flag
	calls, ok := engine.Calls(source)
	if !ok {
		flags = TouchesArbitraryKeys
	}
	for _, call := range calls {
		if !t.hasDeclaredKeys(call) {
			flags |= TouchesArbitraryKeys
		} else if row, _ := t.Resolve([][]byte{[]byte(call[0].Text)}); row != nil && row.Flags&(Pushes|publishes) != 0 {
			flags |= Pushes
		}
	}
	sum := sha1.Sum([]byte(source))
	a.bySource[source], a.bySHA[hex.EncodeToString(sum[:])] = flags, flags
	a.bytes += len(source) + analyzerEntryBytes
	return flags
}

// hasDeclaredKeys reports whether all keys of a call are elements of KEYS.
func (t *Table) hasDeclaredKeys(call []engine.Argument) bool {
	if len(call) == 0 {
		return false
	}
	args := make([][]byte, len(call))
	for i := range call {
		args[i] = []byte(call[i].Text)
	}
	row, args := t.Resolve(args)
	switch {
	case row == nil || row.Fn == nil || row.Keys != nil || row.Has(MovableKeys) || row.Route == AllPrimaries:
		return false
	case call[len(call)-1].Many && (row.LastKey < 0 || row.LastKey >= len(call)-1):
		return false
	case row.Route != ByKey:
		return len(call) == 1 || row.Op == OpSelect // an argument could name a subcommand that has keys
	}
	pos, _ := row.KeyPositions(args, nil)
	for _, i := range pos {
		if !call[i].IsKey {
			return false
		}
	}
	return true
}
