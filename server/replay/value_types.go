package replay

import (
	"slices"
	"strings"
	"sync"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/rdb"
)

// sharedTable is never modified, so any goroutine may use it.
var sharedTable = sync.OnceValue(func() *command.Table { return all.NewTable(nil) })

var valueTypeLevels = sync.OnceValue(func() map[string]int {
	levels := map[string]int{}
	for _, t := range sharedTable().ValueTypes() {
		levels[t.ID.Name()] = t.Level
	}
	return levels
})

// IsValueType reports whether a reply of TYPE names a module's type that ringcache has built in.
func IsValueType(name string) bool { return ValueTypeLevel(name) > 0 }

// ValueTypeLevel returns the protocol level that a cluster needs for such a type, or 0 for any other name.
func ValueTypeLevel(name string) int { return valueTypeLevels()[name] }

// ModuleValueSize validates the DUMP payload of a module's type, and returns the bytes that a node stores for it.
func ModuleValueSize(payload []byte) (int, error) {
	r, err := rdb.Open(payload, command.MaxString)
	if err != nil {
		return 0, err
	}
	if code, err := r.Type(); err != nil || code != rdb.TypeModule {
		return 0, rdb.ErrFormat
	}
	return sharedTable().ModuleValueSize(&r)
}

// CanonicalModuleValue reads the rest of r, which follows the code [rdb.TypeModule]. Equal values have equal results,
// whichever server and version has encoded them.
func CanonicalModuleValue(r *rdb.Reader) ([]byte, error) {
	return sharedTable().CanonicalModuleValue(r)
}

// IsReplicatedError reports whether Redis replicates a command even if it fails with that error. A replay of the
// command then fails alike, and has lost nothing.
func IsReplicatedError(name, errText string) bool {
	row := sharedTable().LookupName(strings.ToLower(name))
	return row != nil && slices.Contains(row.ReplicatedErrors, errText)
}
