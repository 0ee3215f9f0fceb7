package admin

import (
	"github.com/ringcache/ringcache/server/internal/command"
)

// commandOf resolves the command that GETKEYS is asked about, or writes the error.
func commandOf(c *command.Ctx, args [][]byte) *command.Row {
	r, _ := c.Table.Resolve(args)
	switch {
	case r == nil:
		c.Out.Error(errGetKeysCommand)
	case !r.Keyed() || r.Publishes():
		c.Out.Error(errGetKeysNone)
	case len(args) != r.Arity && (r.Arity > 0 || len(args) < -r.Arity):
		// ArityOK would be too strict: Redis accepts an incomplete key-value pair here.
		c.Out.Error(errGetKeysArity)
	default:
		return r
	}
	return nil
}

func commandGetKeys(c *command.Ctx) {
	args := c.Args[2:]
	r := commandOf(c, args)
	if r == nil {
		return
	}
	pos, err := r.KeyPositionsLenient(args)
	if err != nil || specMissing(r, args) || len(pos) == 0 && !r.Has(command.NoMandatoryKeys) {
		c.Out.Error(errGetKeysArgs)
		return
	}
	c.Out.Array(len(pos))
	for _, i := range pos {
		c.Out.Bulk(args[i])
	}
}

// specMissing reports whether args end before a key spec's first key, as in PFMERGE with one key. Redis rejects that.
func specMissing(r *command.Row, args [][]byte) bool {
	for i := range r.Specs {
		if s := &r.Specs[i]; s.Search == command.SearchIndex && s.Find == command.FindRange && s.Index >= len(args) {
			return true
		}
	}
	return false
}

func commandGetKeysAndFlags(c *command.Ctx) {
	args := c.Args[2:]
	r := commandOf(c, args)
	if r == nil {
		return
	}
	var found []command.SpecKey
	for i := range r.Specs {
		found = r.Specs[i].AppendKeys(args, found)
	}
	pos, err := r.KeyPositionsLenient(args)
	if err != nil || specMissing(r, args) || min(len(found), len(pos)) == 0 && !r.Has(command.NoMandatoryKeys) {
		c.Out.Error(errGetKeysArgs)
		return
	}
	if last := r.Specs[len(r.Specs)-1].Flags; last&command.KeyIncomplete != 0 { // only the row finds the right keys
		found = found[:0]
		for _, at := range pos {
			found = append(found, command.SpecKey{Pos: at, Flags: last &^ command.KeyIncomplete})
		}
	}
	c.Out.Array(len(found))
	for _, k := range found {
		c.Out.Array(2)
		c.Out.Bulk(args[k.Pos])
		writeStatusSet(c, k.Flags.Names(nil), "")
	}
}
