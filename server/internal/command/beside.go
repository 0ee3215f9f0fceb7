package command

import (
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Work on other goroutines than the loops.
//
// A command that reads collections of a million members, and sorts or joins them, would hold up all other clients of its
// loop and, with the lock of its slots, those of others. So if there is much to do, the handler only copies what it needs,
// under the lock, and leaves the rest to a worker: see leave. So the command sees its keys as they were at one moment, and
// the client can go on.
//
// If there is little to do, it is done at once, without a copy.
//
// Some commands always do everything on their loop, and hold it up if collections are very large: MOVE, XREADGROUP,
// XAUTOCLAIM, those that remove many elements (SPOP, LPOP, ZPOPMIN), and MGET of large strings. So do all commands in
// transactions of one node.

// besideElements is the number of elements from which a command leaves its work to a worker: some milliseconds of work.
const besideElements = 1 << 14

// elementRoom is about how many bytes an element takes during the work, in addition to its text, of which there are two
// copies.
const elementRoom = 128

// Rest is what a run has left to be done beside its loop.
type Rest struct {
	do    func(c *Ctx)
	step  func(c *Ctx) (done, ok bool) // in place of do: see steps.go
	lent  *longcopy.Loan               // in place of do: the whole reply
	since stamped                      // the key that step reads
	room  int64                        // that it has of the workroom
	write bool                         // what is prepared is to be stored: see prepare.go
}

// Writes reports whether the command is to run again, with what Finish has prepared.
func (r *Rest) Writes() bool { return r.write }

// Lent returns the reply if the run has left nothing but to send it from the keyspace's memory. Otherwise it returns nil.
func (r *Rest) Lent() *longcopy.Loan { return r.lent }

// LentBytes is the length of the reply if the last run has lent it, and else 0.
func (c *Ctx) LentBytes() int {
	if c.rest == nil || c.rest.lent == nil {
		return 0
	}
	return c.rest.lent.Len()
}

// lendString reports whether the reply is a long string, which is not copied but lent.
func lendString(c *Ctx, it store.Item) bool {
	if !it.Exists() || it.Len() < store.PinFrom || it.Type() != store.TypeString || !longEnough(c, besideElements) || c.Request.Origin != 0 {
		return false
	}
	val, unpin := c.KS.Pin(it)
	var head resp.Writer
	head.BulkHead(len(val))
	c.rest = &Rest{lent: &longcopy.Loan{Parts: [][]byte{head.B, val, []byte("\r\n")}, End: unpin}}
	return true
}

// mayLeave reports whether the rest of the run can be left to a worker. The run goes over so many elements of the keys at
// positions from first up to end. It returns false if there is no memory or no worker free; then the run does everything
// at once, and others wait. It also returns false if the reply must be recorded when the run ends, which nodes of earlier
// versions ask for SORT even if it stores nothing.
func (c *Ctx) mayLeave(elements, first, end int) bool {
	return c.Request.Origin == 0 && takeBeside(c, elements, first, end)
}

// takeBeside reserves a worker and memory for work that leaves the loop, or returns false.
func takeBeside(c *Ctx, elements, first, end int) bool {
	if !longEnough(c, elements) {
		return false
	}
	n := int64(elements) * elementRoom
	for i := first; i < end; i++ {
		if it := c.KS.Lookup(c.ref(i), c.Now, store.Expired); it.Exists() {
			n += 2 * int64(it.Size())
		}
	}
	if !c.Beside(n) {
		return false
	}
	c.rest = &Rest{room: n}
	return true
}

// longEnough reports whether work over so many elements should leave the loop, if a worker is free.
func longEnough(c *Ctx, elements int) bool {
	return elements >= besideElements && c.Beside != nil && c.mode == modeNormal
}

// leave may be called after mayLeave has returned true. It makes a worker call do, without locks. do must use only what it
// has copied itself, and neither the arguments nor anything in the keyspace. It replies with the Ctx that it gets.
func (c *Ctx) leave(do func(c *Ctx)) { c.rest.do = do }

// HasLeft reports whether the last run has left some of its work instead of a reply: TakeRest returns it.
func (c *Ctx) HasLeft() bool { return c.rest != nil }

// TakeRest returns what the last run has left, once.
func (c *Ctx) TakeRest() *Rest {
	r := c.rest
	c.rest = nil
	return r
}

// Finish does the work that a run on another Ctx has left, and gives its memory back.
func (c *Ctx) Finish(r *Rest) {
	c.room = r.room
	defer c.LeaveRoom()
	r.do(c)
}

// texts keeps copies of elements that lie in the keyspace.
type texts struct{ arena []byte }

// keep copies an element's text into the arena. When the arena is full, a new one begins, and the old one lives as long as
// something points into it. The result is never nil.
func (t *texts) keep(e store.Element) []byte {
	const (
		least   = 4 << 10
		integer = 20 // the longest in bytes
	)
	if need := max(len(e.Str), integer); len(t.arena)+need > cap(t.arena) {
		t.arena = make([]byte, 0, max(least, need, min(2*cap(t.arena), keepSortBytes)))
	}
	at := len(t.arena)
	t.arena = e.Append(t.arena)
	return t.arena[at:len(t.arena):len(t.arena)]
}
