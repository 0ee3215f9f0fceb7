package command

import (
	"bytes"
	"time"

	"github.com/ringcache/ringcache/server/internal/scripting/engine"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
)

// Pause is a CLIENT PAUSE mode. Larger values pause more commands.
type Pause uint8

// The pause modes.
const (
	NoPause Pause = iota
	PauseWrites
	PauseAll
)

// MayWrite reports whether CLIENT PAUSE WRITE delays the command.
func (r *Row) MayWrite() bool { return r.Flags&(Write|MayReplicate) != 0 }

// DeclaresNoWrites reports whether the call runs a script or function with the no-writes flag. known is false while
// this node is still fetching the script. For lost, see ScriptReady.
func (r *Row) DeclaresNoWrites(reg *registry.Registry, args [][]byte, lost time.Duration) (declares, known bool) {
	if !r.Has(scripted) || !r.Has(bySHA) && !r.CallsFunction() && !bytes.HasPrefix(args[1], []byte("#!")) {
		return false, true
	}
	if !r.ScriptReady(reg, args, registry.AnyRecent, lost) {
		return false, false
	}
	if r.CallsFunction() {
		fn := reg.Function(args[1])
		return fn != nil && fn.Flags&engine.NoWrites != 0, true
	}
	s, _ := findScript(reg, r, args, reg.Script) // execution reports the error
	return s != nil && s.Flags&engine.NoWrites != 0, true
}
