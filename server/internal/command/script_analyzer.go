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
type Confined struct {
	bySource, bySum map[string]bool
	bytes           int
	due             time.Time // rate limiter: when the analysis done so far is paid off
}

// Limits of a [ScriptAnalyzer], in bytes.
const (
	confinedSource = 4 << 10 // longer sources would stall the event loop
	confinedBytes  = 1 << 20
	confinedEntry  = 200 // cache overhead per script
)

// Analysis is rate-limited, because a client may use more scripts than the cache holds. A script that cannot be
// analyzed now is assumed to use any key.
const (
	confinedPace  = time.Microsecond // several times the worst real cost
	confinedAhead = 16 * time.Millisecond
)

// UsesOnlyDeclaredKeys reports whether the scripts of a command or transaction provably use only declared keys. It is
// always false for functions, which can be replaced.
func (k *Confined) Is(t *Table, n *registry.Registry, row *Row, args [][]byte) bool {
	switch {
	case row.IsTransaction():
		for p := readPlan(args); p.next(); {
			if row := t.planned(&p); !p.watched() && row != nil && row.Has(scripted) && !k.Is(t, n, row, p.args) {
				return false
			}
		}
		return true
	case row.CallsFunction() || n == nil:
		return false
	case row.Has(bySum):
		if is, known := k.bySum[string(args[1])]; known {
			return is
		}
		source, known := n.Source(args[1])
		return known && len(source) <= confinedSource && k.learnInTime(t, source)
	case len(args[1]) > confinedSource:
		return false
	}
	if is, known := k.bySource[string(args[1])]; known {
		return is
	}
	return k.learnInTime(t, string(args[1]))
}

// analyzeRateLimited returns the cached result, or analyzes source if the rate limit allows.
func (k *Confined) learnInTime(t *Table, source string) bool {
	if is, known := k.bySource[source]; known {
		return is
	}
	now := time.Now()
	if k.due.Sub(now) > confinedAhead {
		return false
	}
	k.due = now.Add(max(k.due.Sub(now), 0) + time.Duration(len(source))*confinedPace)
	return k.learn(t, source)
}

func (k *Confined) learn(t *Table, source string) bool {
	if k.bySource == nil || k.bytes > confinedBytes {
		k.bySource, k.bySum, k.bytes = map[string]bool{}, map[string]bool{}, 0
	}
	calls, is := engine.Calls(source)
	for _, call := range calls {
		is = is && t.hasDeclaredKeys(call)
	}
	sum := sha1.Sum([]byte(source))
	k.bySource[source], k.bySum[hex.EncodeToString(sum[:])] = is, is
	k.bytes += len(source) + confinedEntry
	return is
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
	case row == nil || row.Fn == nil || row.Keys != nil || row.Has(MovableKeys) || row.Route == Everywhere:
		return false
	case call[len(call)-1].Many && (row.LastKey < 0 || row.LastKey >= len(call)-1):
		return false
	case row.Route != ByKey:
		return len(call) == 1 || row.Op == OpSelect // others may have subcommands with keys
	}
	pos, _ := row.KeyPositions(args, nil)
	for _, i := range pos {
		if !call[i].IsKey {
			return false
		}
	}
	return true
}
