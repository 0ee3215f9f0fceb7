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
	bySource, bySHA map[string]bool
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

// UsesOnlyDeclaredKeys reports whether the scripts of a command or transaction provably use only declared keys. It is
// always false for functions, which can be replaced.
func (a *ScriptAnalyzer) UsesOnlyDeclaredKeys(t *Table, reg *registry.Registry, row *Row, args [][]byte) bool {
	switch {
	case row.IsTransaction():
		for p := readPlan(args); p.next(); {
			if row := t.plannedRow(&p); !p.watched() && row != nil && row.Has(scripted) && !a.UsesOnlyDeclaredKeys(t, reg, row, p.args) {
				return false
			}
		}
		return true
	case row.CallsFunction() || reg == nil:
		return false
	case row.Has(bySHA):
		if declared, known := a.bySHA[string(args[1])]; known {
			return declared
		}
		source, known := reg.Source(args[1])
		return known && len(source) <= maxAnalyzedSource && a.analyzeRateLimited(t, source)
	case len(args[1]) > maxAnalyzedSource:
		return false
	}
	if declared, known := a.bySource[string(args[1])]; known {
		return declared
	}
	return a.analyzeRateLimited(t, string(args[1]))
}

// analyzeRateLimited returns the cached result, or analyzes source if the rate limit allows.
func (a *ScriptAnalyzer) analyzeRateLimited(t *Table, source string) bool {
	if declared, known := a.bySource[source]; known {
		return declared
	}
	now := time.Now()
	if a.due.Sub(now) > analyzerBurst {
		return false
	}
	a.due = now.Add(max(a.due.Sub(now), 0) + time.Duration(len(source))*analyzerCostPerByte)
	return a.analyze(t, source)
}

func (a *ScriptAnalyzer) analyze(t *Table, source string) bool {
	if a.bySource == nil || a.bytes > analyzerCacheBytes {
		a.bySource, a.bySHA, a.bytes = map[string]bool{}, map[string]bool{}, 0
	}
	calls, declared := engine.Calls(source)
	for _, call := range calls {
		declared = declared && t.hasDeclaredKeys(call)
	}
	sum := sha1.Sum([]byte(source))
	a.bySource[source], a.bySHA[hex.EncodeToString(sum[:])] = declared, declared
	a.bytes += len(source) + analyzerEntryBytes
	return declared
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
	row := t.Lookup(args)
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
