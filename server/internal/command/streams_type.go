package command

import (
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// streamType is the type of streams.
type streamType struct{}

var (
	_ FramedCollection = streamType{}
	_ Extender         = restoredStream{}
)

// Describe returns the type's tag and RDB codes.
func (streamType) Describe() CoreInfo {
	return CoreInfo{Tag: store.TypeStream, Codes: []rdb.Type{
		rdb.TypeStreamListpacks, rdb.TypeStreamListpacks2, rdb.TypeStreamListpacks3, rdb.TypeStreamListpacks4, rdb.TypeStreamListpacks5,
	}}
}

// Rows returns new rows for all commands on streams.
func (streamType) Rows() []*Row { return streamRows() }
