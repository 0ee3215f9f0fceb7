package command

import (
	"errors"
	"fmt"

	"github.com/ringcache/ringcache/internal/rdbmodule"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// ValueType is a data type that Redis has as a module, such as JSON. It has a package of its own, and a line in package
// all. A key holds its value as opaque bytes, which handlers reach through a [Value].
//
// Those bytes never leave the node, so their layout may change in any release. Replicas, journals and backups get
// commands, and the output of Encode. A value must therefore behave alike before and after Encode and Decode.
// Any goroutine may call the methods.
type ValueType interface {
	Describe() TypeInfo
	// Rows returns new rows for the type's commands. The table sets their group, ACL category and protocol level.
	Rows() []*Row
	// Encode writes the fields of a value in the format of TypeInfo.ID.
	Encode(w *rdbmodule.Writer, value []byte)
	// Decode validates untrusted fields in the format of r.ID, and returns their value. The caller checks r.End.
	Decode(r *rdbmodule.Reader) ([]byte, error)
	// Len returns the number of a value's elements, in constant time.
	Len(value []byte) int
	// Preview returns a new text of at most limit bytes that shows a value to an operator, and whether it is cut off.
	Preview(value []byte, limit int) (text []byte, cut bool)
}

// ChunkedType is a [ValueType] whose large values a [ChunkEncoder] copies in steps. Its handlers must pass every change
// of an existing value to [Value.Patch]. Every release that knows the type must apply its chunks and patches.
type ChunkedType interface {
	// CanChunk reports whether the chunks of a value would recreate it.
	CanChunk(value []byte) bool
	// Chunk returns the command, without its key, that copies about limit bytes from a position. The chunk at position
	// 0 creates the key. next is the position of the following chunk, or 0 after the last.
	Chunk(value []byte, position int64, limit int) (name string, args [][]byte, next int64)
}

// TypeInfo names a [ValueType]. All fields are required.
type TypeInfo struct {
	ID            rdbmodule.ID // the name for TYPE, and the version that Encode writes
	Module        string       // the name for MODULE LIST
	ModuleVersion int          // the release whose behaviour the type has, such as 80800
	Category      string       // the ACL category, and the group for COMMAND DOCS
	Title         string       // the heading in docs/reference/commands.md
	Level         int          // the protocol level from which all nodes know the type
}

// registeredType is a ValueType in a table.
type registeredType struct {
	ValueType
	TypeInfo
	name string
	tag  store.Type // depends on the order of the list, and never leaves the node
}

// registerTypes numbers the types, and returns them with their rows.
func registerTypes(list []ValueType) (types []*registeredType, rows []*Row) {
	for i, vt := range list {
		info := vt.Describe()
		t := &registeredType{ValueType: vt, TypeInfo: info, name: info.ID.Name(), tag: store.FirstOpaque + store.Type(i)}
		if t.tag >= store.Types {
			panic("the store has no number left for the type " + t.name)
		}
		for _, r := range vt.Rows() {
			t.adopt(r)
			rows = append(rows, r)
		}
		types = append(types, t)
	}
	return types, rows
}

func (t *registeredType) adopt(r *Row) {
	r.valueType, r.Group, r.ACL = t, t.Category, append(r.ACL, t.Category)
	if r.Needs == nil {
		r.Needs = Always(t.Level)
	}
	for _, sub := range r.Sub {
		t.adopt(sub)
	}
}

// Module returns the name of the Redis module that has the command, or "".
func (r *Row) Module() string {
	if r.valueType == nil {
		return ""
	}
	return r.valueType.Module
}

// ValueTypes describes the table's value types.
func (t *Table) ValueTypes() []TypeInfo {
	list := make([]TypeInfo, len(t.types))
	for i, vt := range t.types {
		list[i] = vt.TypeInfo
	}
	return list
}

// DataLevel returns the highest protocol level of the value types that ks has ever held, or 0.
func (t *Table) DataLevel(ks *store.Keyspace) (level int) {
	for _, vt := range t.types {
		if ks.HadOpaque(vt.tag) {
			level = max(level, vt.Level)
		}
	}
	return level
}

// ValueTypeOf returns the type of an existing item, or nil for a [CoreType].
func (t *Table) ValueTypeOf(it store.Item) ValueType {
	if !it.Type().IsOpaque() {
		return nil
	}
	return t.opaqueType(it).ValueType
}

func (t *Table) opaqueType(it store.Item) *registeredType {
	return t.types[it.Type()-store.FirstOpaque]
}

// ChunkedTypeOf returns the type of an existing item if that can copy the item's value in chunks, or else nil.
func (t *Table) ChunkedTypeOf(it store.Item) ChunkedType {
	if ct, ok := t.ValueTypeOf(it).(ChunkedType); ok && it.InLargeBlock() && ct.CanChunk(it.Value()) {
		return ct
	}
	return nil
}

// TypeName returns the reply of TYPE for an existing item.
func (t *Table) TypeName(it store.Item) string {
	if it.Type().IsOpaque() {
		return t.opaqueType(it).name
	}
	return it.Type().String()
}

func (t *Table) typeWithID(id rdbmodule.ID) *registeredType {
	name := id.Name()
	for _, vt := range t.types {
		if vt.name == name {
			return vt
		}
	}
	return nil
}

// appendValue appends the RDB type code and the value.
func (t *registeredType) appendValue(dst, value []byte) []byte {
	w := rdbmodule.NewWriter(dst, t.ID)
	t.Encode(w, value)
	return w.End()
}

// restoredOpaque is a decoded value of a ValueType.
type restoredOpaque struct {
	typ   *registeredType
	bytes []byte
}

func (v restoredOpaque) Create(c *Ctx, r store.Ref, it store.Item, at int64, _ bool) store.Item {
	return c.KS.SetOpaque(r, it, v.typ.tag, v.bytes, at, c.Now)
}

func (v restoredOpaque) BlockBytes() int { return store.BlocksFor(len(v.bytes)) }

var errTrailingBytes = errors.New("bytes follow the value")

// decodeOpaque reads all of r, which starts after the code rdb.TypeModule.
func (t *Table) decodeOpaque(r *rdb.Reader) (v restoredOpaque, err error) {
	fields := rdbmodule.NewReader(r)
	if fields.Err() != nil {
		return v, fields.Err()
	}
	if v.typ = t.typeWithID(fields.ID); v.typ == nil {
		return v, fmt.Errorf("the module type %s is not supported", fields.ID.Name())
	}
	if v.bytes, err = v.typ.Decode(fields); err != nil && fields.Err() == nil {
		return v, err
	}
	if err = fields.End(); err == nil && r.Remaining() != 0 {
		err = errTrailingBytes
	}
	return v, err
}

// ModuleValueSize is [Table.CanonicalModuleValue], but returns only the number of bytes that a key would hold.
func (t *Table) ModuleValueSize(r *rdb.Reader) (int, error) {
	v, err := t.decodeOpaque(r)
	return len(v.bytes), err
}

// CanonicalModuleValue validates a module's value, which r holds from after its type code. It returns the value with
// its type code, as DUMP would write it. So equal values have equal results, whichever version has encoded them.
func (t *Table) CanonicalModuleValue(r *rdb.Reader) ([]byte, error) {
	v, err := t.decodeOpaque(r)
	if err != nil {
		return nil, err
	}
	return v.typ.appendValue(nil, v.bytes), nil
}
