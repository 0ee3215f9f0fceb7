package planner

import (
	"bytes"
	"slices"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// imageCall is a command that runs in a scratch keyspace, on images (serialized copies) of its keys.
type imageCall struct {
	w      *work
	c      *call
	want   []keyOrField // keys and hash fields fetched or requested so far
	known  map[wantedName]struct{}
	images [][][][]byte // for each entry of want, the commands that recreate it
	target int          // argument index of the key that is overwritten, or 0
}

// keyOrField is a key, or a field of a hash.
type keyOrField struct{ key, field []byte }

type wantedName struct {
	key, field string
	whole      bool
}

func (x keyOrField) name() wantedName {
	return wantedName{string(x.key), string(x.field), x.field == nil}
}

// planOnImages plans a command that computes its reply or result from entire values.
func planOnImages(w *work, c *call) stage {
	x := &imageCall{w: w, c: c, known: map[wantedName]struct{}{}, target: c.Row.Destination(c.Args)}
	pos, _ := c.Row.KeyPositions(c.Args, nil)
	n := slices.Index(pos, x.target)
	storesFromSources := n >= 0 && len(pos) > 1 && c.Row.Has(command.Write)
	if storesFromSources && !c.wide {
		if sources := slices.Concat(c.slots[:n], c.slots[n+1:]); !w.spansPrimaries(sources) {
			return w.resultFrom(c, sources)
		}
	}
	for _, i := range pos {
		if i != x.target {
			x.add(keyOrField{key: c.Args[i]})
		}
	}
	return x.fetch(0)
}

// resultFrom computes the result on the sources' primary, so that only the result is transferred.
func (w *work) resultFrom(c *call, slots []uint16) stage {
	p := op{slots: slots, flags: command.ReadOnly, args: command.ResultRequest(c.Args), db: c.DB, proto: c.Proto}
	return stage{ops: []op{p}, then: func(replies [][]byte) stage {
		if resp.IsError(replies[0]) {
			return finished(replies[0])
		}
		reply, effects, ok := command.ParseResult(replies[0])
		if !ok {
			return finished(internal)
		}
		target := c.Args[c.Row.Destination(c.Args)]
		if len(effects) == 0 {
			effects = [][][]byte{{[]byte("DEL"), target}}
		}
		var changes []change
		for _, args := range effects {
			changes = append(changes, change{slot: ring.SlotOf(target), db: c.DB, args: args})
		}
		return w.apply(c, changes, reply)
	}}
}

// add records that a key or field must be fetched, and reports whether it was already recorded.
func (x *imageCall) add(key keyOrField) (known bool) {
	name := key.name()
	if _, known = x.known[name]; !known {
		x.known[name] = struct{}{}
		x.want = append(x.want, key)
	}
	return known
}

// fetch returns the stage that reads want[from:] from the primaries.
func (x *imageCall) fetch(from int) stage {
	s := stage{then: x.run}
	for _, key := range x.want[from:] {
		s.ops = append(s.ops, op{
			slots: []uint16{ring.SlotOf(key.key)}, flags: command.ReadOnly, args: command.ImageRequest(key.key, key.field), db: x.c.DB, proto: 2,
		})
	}
	return s
}

// run executes the command on the fetched images. If it accesses other keys, run fetches those and is called again.
func (x *imageCall) run(replies [][]byte) stage {
	for _, reply := range replies {
		if resp.IsError(reply) {
			return finished(reply)
		}
		_, effects, ok := command.ParseImage(reply)
		if !ok {
			return finished(internal)
		}
		x.images = append(x.images, effects)
	}
	d := x.w.planner.getScratch()
	defer x.w.planner.putScratch(d)
	if x.c.Row.Has(command.Write) && !d.reserve(x.c.slots...) { // it may create a key that has no image
		return finished(oomReply)
	}
	for i, effects := range x.images {
		for _, args := range effects {
			if !d.put(ring.SlotOf(x.want[i].key), x.c.DB, args) {
				return finished(oomReply)
			}
		}
	}
	x.hideExpired(d)
	if key := x.c.Args[x.target]; x.target > 0 && !x.has(key) { // a placeholder makes an empty result emit DEL
		d.put(ring.SlotOf(key), x.c.DB, [][]byte{[]byte("SET"), key, nil})
	}
	from := len(x.want)
	d.ctx.HasImage = func(key, field []byte) bool { return x.add(keyOrField{slices.Clone(key), slices.Clone(field)}) }
	reply := d.run(x.c)
	if len(x.want) > from {
		return x.fetch(from)
	}
	return x.w.apply(x.c, d.changes, reply)
}

// hideExpired expires the hash fields that their primary did not find, since a full hash image may still contain them.
func (x *imageCall) hideExpired(d *scratch) {
	for i, w := range x.want {
		if _, whole := x.known[keyOrField{key: w.key}.name()]; whole && w.field != nil && len(x.images[i]) == 0 {
			d.put(ring.SlotOf(w.key), x.c.DB, [][]byte{[]byte("HPEXPIREAT"), w.key, []byte(beforeScratchTime), []byte("FIELDS"), []byte("1"), w.field})
		}
	}
}

// has reports whether the key's existence is known: it was fetched entirely, or one of its fields was found.
func (x *imageCall) has(key []byte) bool {
	for i, w := range x.want {
		if bytes.Equal(w.key, key) && (w.field == nil || len(x.images[i]) > 0) {
			return true
		}
	}
	return false
}

// apply returns the stage that sends a command's effects to the primaries.
func (w *work) apply(c *call, changes []change, reply []byte) stage {
	events := w.storeEvents(c, changes, reply)
	if len(changes)+len(events) == 0 || !c.Row.Has(command.Write) { // ignore PFCOUNT's cached cardinality
		return finished(reply)
	}
	s := finalWrites(reply, events...)
	for _, e := range changes {
		s.ops = append(s.ops, op{slots: []uint16{e.slot}, flags: c.Row.Flags, args: e.args, db: e.db, proto: 2})
	}
	return s
}
