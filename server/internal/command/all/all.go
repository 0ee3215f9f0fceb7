// Package all lists the data types and the families of commands that have their own packages. Nodes, backups, imports,
// the generated reference and tests all build their tables here, so each can apply every write that a node replicates.
package all

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/bitmap"
	"github.com/ringcache/ringcache/server/internal/command/bloom"
	"github.com/ringcache/ringcache/server/internal/command/geo"
	"github.com/ringcache/ringcache/server/internal/command/hash"
	"github.com/ringcache/ringcache/server/internal/command/hll"
	"github.com/ringcache/ringcache/server/internal/command/json"
	"github.com/ringcache/ringcache/server/internal/command/list"
	"github.com/ringcache/ringcache/server/internal/command/set"
	"github.com/ringcache/ringcache/server/internal/command/sort"
	"github.com/ringcache/ringcache/server/internal/command/stream"
	"github.com/ringcache/ringcache/server/internal/command/strings"
	"github.com/ringcache/ringcache/server/internal/command/zset"
)

var coreTypes = []command.CoreType{
	hash.Type{},
	list.Type{},
	set.Type{},
	stream.Type{},
	strings.Type{},
	zset.Type{},
}

var valueTypes = []command.ValueType{
	bloom.Type{},
	json.Type{},
}

// NewTable builds a table with every data command. admin is admin.Rows(), or nil where there is no node to administer.
// Tests can add rows with more.
func NewTable(admin []*command.Row, more ...*command.Row) *command.Table {
	return command.NewTable(slices.Concat(bitmap.Rows(), geo.Rows(), hll.Rows(), sort.Rows(), admin, more), coreTypes, valueTypes)
}
