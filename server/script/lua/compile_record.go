package lua

import "slices"

// maxRecordFields bounds the memory of a record's layout.
const maxRecordFields = 16

// isRecord reports whether a table constructor has only a few named fields, all distinct.
func isRecord(e *expr) bool {
	if len(e.keys) > maxRecordFields {
		return false
	}
	for i, key := range e.keys {
		named := key != nil && key.kind == exprConst && key.v.Kind() == KindString
		if !named || slices.ContainsFunc(e.keys[:i], func(other *expr) bool { return Equal(other.v, key.v) }) {
			return false
		}
	}
	return true
}

// recordField is a field of a record, and its node in the finished table.
type recordField struct {
	key      Value
	val      evalFunc
	at, next int32
}

// record compiles a constructor such as {id = 1, name = "x"}. It resolves the collisions of the keys only once.
func (k *compiler) record(e *expr) evalFunc {
	var model Table
	model.resize(nil, 0, len(e.keys))
	for _, key := range e.keys {
		*model.slot(nil, key.v) = True
	}
	fields, free := make([]recordField, len(e.keys)), model.free
	for i, key := range e.keys {
		at := model.index(key.v) - 1
		fields[i] = recordField{key.v, k.expr(e.list[i]), int32(at), model.nodes[at].next}
	}
	return func(c *Call) Value {
		t, hasNil := c.st.NewTable(0, len(fields)), false
		c.Keep(t.Value())
		for i := range fields {
			f := &fields[i]
			v := f.val(c)
			n := &t.nodes[f.at]
			n.key, n.val, n.next = f.key, v, f.next
			hasNil = hasNil || v.ref == nil
		}
		if t.free = free; hasNil {
			t.reinsert(&c.st.mem, fields)
		}
		c.Drop()
		return t.Value()
	}
}

// reinsert rebuilds a record key by key. A key takes over a node whose value is nil, which changes the iteration order.
func (t *Table) reinsert(m *memory, fields []recordField) {
	var values [maxRecordFields]Value
	for i, f := range fields {
		values[i] = t.nodes[f.at].val
	}
	clear(t.nodes)
	t.free = len(t.nodes)
	for i, f := range fields {
		*t.insert(m, f.key) = values[i]
	}
}
