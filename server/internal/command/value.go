package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

// Value is a handle to a key of the running command's [ValueType], which may be missing. It is valid during the call,
// and while no other handle changes the key.
//
// Every change can be rolled back, at a cost that does not grow with the value. A single-key command that has made one
// is replicated verbatim, so it must not depend on anything but its arguments and its value. Other commands must call
// [Value.Replicate]. A handler must find its errors before its first change.
type Value struct {
	c       *Ctx
	ref     store.Ref
	it      store.Item
	changed bool
}

// ReadValue looks up the key in argument i for reading. It returns false, and does not reply, if the key has another
// type.
func (c *Ctx) ReadValue(i int) (Value, bool) {
	r := c.Ref(i)
	return c.valueOf(r, c.LookupRead(r))
}

// WriteValue is ReadValue for a key that the command may change.
func (c *Ctx) WriteValue(i int) (Value, bool) {
	r := c.Ref(i)
	return c.valueOf(r, c.LookupWrite(r))
}

func (c *Ctx) valueOf(r store.Ref, it store.Item) (Value, bool) {
	if it.Exists() && it.Type() != c.Row.valueType.tag {
		return Value{}, false
	}
	return Value{c: c, ref: r, it: it}, true
}

// Exists reports whether the key exists. If not, only Replace and Notify may be called.
func (v *Value) Exists() bool { return v.it.Exists() }

// Bytes returns the value, which must not be modified. Any change, even an Edit, invalidates the result.
func (v *Value) Bytes() []byte { return v.it.Value() }

// Edit returns the bytes [from, to), which the caller may modify until the next change.
func (v *Value) Edit(from, to int) []byte { return v.Splice(from, to, to-from) }

// Splice replaces the bytes [from, to) with n undefined ones, and returns those for the caller to fill. It moves the
// rest of the value.
func (v *Value) Splice(from, to, n int) (gap []byte) {
	v.markChanged()
	v.it, gap = v.c.KS.Splice(v.ref, v.it, from, to, n)
	return gap
}

// Replace stores a copy of b. It keeps the key's TTL, or creates the key and emits the event "new".
func (v *Value) Replace(b []byte) {
	c, at := v.c, int64(0)
	if v.Exists() {
		at = v.it.ExpireAt()
	} else {
		NotifyNew(c, v.ref)
	}
	v.markChanged()
	v.it = c.KS.SetOpaque(v.ref, v.it, c.Row.valueType.tag, b, at, c.Now)
}

// Delete deletes the key.
func (v *Value) Delete() {
	v.markChanged()
	v.c.KS.Delete(v.ref, v.it)
	v.it = store.Item{}
}

func (v *Value) markChanged() { v.changed, v.c.eff.changed = true, !v.c.eff.byValue }

// Changed reports whether this handle has changed the key.
func (v *Value) Changed() bool { return v.changed }

// Replicate emits a single-key command on this key as an effect, instead of the running command.
func (v *Value) Replicate(args ...[]byte) { v.c.ReplicateAs(v.ref.Slot, v.ref.DB, args...) }

// Patch repeats a change on the incomplete copies of the value, as a command without its key: see [ChunkedType].
// Consecutive patches with one name are joined, and then split into commands of at most maxArgs arguments.
func (v *Value) Patch(name string, maxArgs int, args ...[]byte) {
	v.it.ReportCommand(name, maxArgs, args...)
}

// Notify emits a keyspace event of the class of modules.
func (v *Value) Notify(event string) { Notify(v.c, store.EventModule, event, v.ref) }

// checkedKeyStep is the KeyStep that a row with a Check must have.
const checkedKeyStep = 3

// CheckRequest returns the internal command that runs Row.Check for a call.
func CheckRequest(args [][]byte) [][]byte {
	return append([][]byte{[]byte(internalNames[execCheck])}, args...)
}

// replyCheck handles a [CheckRequest].
func replyCheck(c *Ctx) {
	outer, all := c.Row, c.Args
	row := c.Table.Lookup(all[1:])
	checkable := row != nil && row.Check != nil && row.KeyStep == checkedKeyStep
	if !checkable || !row.ArityOK(len(all)-1) {
		c.Out.Error(errPlan.Error())
		return
	}
	c.Row, c.Args = row, all[1:]
	row.Check(c)
	c.Row, c.Args = outer, all
}
