package bloom

import (
	"cmp"
	"errors"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// failed replies with err, unless it is nil.
func failed(c *command.Ctx, err error) bool {
	if err != nil {
		c.Out.Error("ERR " + err.Error())
	}
	return err != nil
}

// notify emits the command's name as a keyspace event, if it has changed the filter.
func notify(c *command.Ctx, v *command.Value) {
	if v.Changed() {
		v.Notify(c.Row.Name)
	}
}

func reserve(c *command.Ctx) {
	o := defaults()
	if errText := o.parseReserve(c); errText != "" {
		c.Out.Error(errText)
		return
	}
	switch v, ok := c.WriteValue(1); {
	case !ok:
		c.Out.Error(resp.ErrWrongType)
	case v.Exists():
		failed(c, errExists)
	case !failed(c, createFor(c, &v, o, 0)):
		notify(c, &v)
		c.Out.OK()
	}
}

func add(c *command.Ctx) {
	if v, ok := c.WriteValue(1); !ok {
		c.Out.Error(resp.ErrWrongType)
	} else if !failed(c, prepare(c, &v, defaults(), c.Args[2:])) {
		replyAdd(c, &v, c.Args[2])
		notify(c, &v)
	}
}

func madd(c *command.Ctx) { addAll(c, defaults(), c.Args[2:]) }

func insert(c *command.Ctx) {
	o := defaults()
	if items, errText := o.parseInsert(c); errText != "" {
		c.Out.Error(errText)
	} else {
		addAll(c, o, items)
	}
}

// plainInsertArgs is the number of arguments before the items in a BF.INSERT without options.
const plainInsertArgs = 3

var itemsName = []byte("ITEMS")

// addAll replies with an array. As in Redis, it ends at the first item that finds a non-scaling filter full.
func addAll(c *command.Ctx, o options, items [][]byte) {
	v, ok := c.WriteValue(1)
	if !ok {
		c.Out.Error(resp.ErrWrongType)
		return
	}
	work, existed := workFor(&v, items), v.Exists()
	if c.RestartIfLong(work) || failed(c, prepare(c, &v, o, items)) {
		return
	}
	at, n, head := len(c.Out.B), 0, c.Args[:len(c.Args)-len(items)]
	// A replica lacks a filter while it is being copied, and would create one of the full capacity in each step.
	dropOptions := existed && len(head) > plainInsertArgs
	if dropOptions {
		head = [][]byte{head[0], head[1], itemsName}
	}
	v.InSlices(items, work, func(part [][]byte, sliced bool) bool {
		full := false
		for i := 0; i < len(part) && !full; i, n = i+1, n+1 {
			full = replyAdd(c, &v, part[i])
		}
		if (sliced || dropOptions) && v.Changed() {
			v.Replicate(slices.Concat(head, part)...)
		}
		return !full
	})
	c.Out.InsertArray(at, n)
	notify(c, &v)
}

// workFor returns how many elements of a collection are as much work as the items, in a filter that may be missing.
func workFor(v *command.Value, items [][]byte) int {
	const hashesPerElement = 16
	if len(items) <= fewItems || !v.Exists() {
		return len(items)
	}
	_, hashes := filter(v.Bytes()).totals()
	return len(items) * max(1, int(hashes/hashesPerElement))
}

func replyAdd(c *command.Ctx, v *command.Value, item []byte) (full bool) {
	added, err := addItem(v, item)
	if failed(c, err) {
		return errors.Is(err, errFull)
	}
	c.Out.Bool(added)
	return false
}

// prepare checks that all items can be added within the limits, and creates the filter if it is missing. A command
// therefore never stops halfway for a reason that its replicas would not have, such as maxmemory.
func prepare(c *command.Ctx, v *command.Value, o options, items [][]byte) error {
	if !v.Exists() {
		return createFor(c, v, o, len(items))
	}
	f := filter(v.Bytes())
	if uint64(len(items)) <= min(fewItems, f.newest().free()) {
		return nil
	}
	s := f.shape()
	if err := s.checkProbes(len(items)); err != nil {
		return err
	}
	if checkGrowth(c, s, len(items), len(items)) == nil {
		return nil
	}
	absent := 0 // only these can make the filter grow
	v.InSlices(items, workFor(v, items), func(part [][]byte, _ bool) bool {
		f := filter(v.Bytes())
		for _, item := range part {
			if !f.contains(f.hash(item)) {
				absent++
			}
		}
		return true
	})
	return checkGrowth(c, s, len(items), absent)
}

// createFor creates a filter, if it can take that many items within the limits.
func createFor(c *command.Ctx, v *command.Value, o options, items int) error {
	if o.noCreate {
		return errNotFound
	}
	s, err := o.shape()
	if err != nil {
		return err
	}
	if err = cmp.Or(checkSize(c, s.bytes), checkGrowth(c, s, items, items)); err == nil {
		create(v, s.header, s.newest)
	}
	return err
}

// checkGrowth checks the limits for a command with that many items, of which some are absent.
func checkGrowth(c *command.Ctx, s shape, items, absent int) error {
	grown, err := s.after(absent)
	if err == nil && grown.bytes > s.bytes {
		err = checkSize(c, grown.bytes)
	}
	return cmp.Or(err, grown.checkProbes(items))
}

func checkSize(c *command.Ctx, bytes int) error {
	switch {
	case bytes > maxBytes:
		return errTooLarge
	case c.ExceedsMaxMemory(bytes):
		return errMaxMemory
	}
	return nil
}
