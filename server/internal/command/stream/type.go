// Package stream implements streams and their consumer groups: XADD, XREAD, XREADGROUP, XCLAIM and the other commands
// that begin with X. The data structure is [store.Stream].
package stream

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// Type is the type of streams.
type Type struct{}

var (
	_ command.FramedCollection = Type{}
	_ command.Extender         = restored{}
)

// Describe returns the type's tag and RDB codes.
func (Type) Describe() command.CoreInfo {
	return command.CoreInfo{Tag: store.TypeStream, Codes: []rdb.Type{
		rdb.TypeStreamListpacks, rdb.TypeStreamListpacks2, rdb.TypeStreamListpacks3, rdb.TypeStreamListpacks4, rdb.TypeStreamListpacks5,
	}}
}

// Rows returns new rows for all commands on streams.
func (Type) Rows() []*command.Row { return allRows() }
