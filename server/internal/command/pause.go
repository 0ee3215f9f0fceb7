package command

import (
	"bytes"
	"time"

	"github.com/ringcache/ringcache/server/internal/scripting/engine"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
)

// Pause says which commands of clients wait. A larger one holds back more.
type Pause uint8

// What CLIENT PAUSE may hold back.
const (
	NoPause Pause = iota
	PauseWrites
	PauseAll
)

// MayWrite reports whether calls of the row are held back while writes are paused.
func (r *Row) MayWrite() bool { return r.Flags&(Write|MayReplicate) != 0 }

// DeclaresNoWrites reports whether a call runs a script or a function with the flag no-writes. known is false while this node is looking for it. lost is as for ScriptReady.
func (r *Row) DeclaresNoWrites(n *registry.Registry, args [][]byte, lost time.Duration) (declares, known bool) {
	if !r.Has(scripted) || !r.Has(bySum) && !r.CallsFunction() && !bytes.HasPrefix(args[1], []byte("#!")) {
		return false, true
	}
	if !r.ScriptReady(n, args, registry.Always, lost) {
		return false, false
	}
	if r.CallsFunction() {
		fn := n.Function(args[1])
		return fn != nil && fn.Flags&engine.NoWrites != 0, true
	}
	s, _ := findScript(n, r, args, n.Script) // the run says what is wrong
	return s != nil && s.Flags&engine.NoWrites != 0, true
}
