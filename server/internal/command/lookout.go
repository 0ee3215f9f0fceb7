package command

import (
	"bytes"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Commands that wait for keys of several owners.
//
// The node of the client has a lookout at the owner of each key: a request that waits in the queue of the key like any other command, and takes nothing. When its turn has
// come, it is given an offer: that there is something for it. The client's node chooses among the offers, and takes the element with a command that does not wait, such as
// LPOP. So nothing is ever taken that the client does not get. See docs/design/waiting.md.

const lookoutName = "look-out"

// lookoutRow is the row of lookouts: LOOK-OUT key type 0. Statistics leave it out.
func (t *Table) lookoutRow() *Row {
	return &Row{
		Name: lookoutName, entry: entry{full: lookoutName, keyed: keyMany, number: t.Len()}, Arity: 4, Flags: ReadOnly | Blocking, FirstKey: 1, LastKey: 1, KeyStep: 1, Group: "generic",
		Block: Block{TimeoutAt: lastArg}, Fn: lookOut,
	}
}

// AppendLookout appends, as RESP, the request for a lookout at a key of some type.
func AppendLookout(dst, key []byte, t store.Type) []byte {
	w := resp.Writer{B: dst}
	w.Array(4)
	w.BulkString(lookoutName)
	w.Bulk(key)
	w.BulkInt(int64(t))
	w.BulkInt(0)
	return w.B
}

// lookOut begins a lookout. It replies only if the key has a value of another type.
func lookOut(c *Ctx) {
	n, ok := store.ParseInt(c.Args[2])
	t := store.Type(n) //nolint:gosec // it is compared next
	if !ok || t != store.TypeList && t != store.TypeZset {
		c.Out.Error(resp.ErrSyntax)
		return
	}
	if _, it, ok := awaitKey(c, 1, t); ok {
		c.Block(Wait{Type: t, Keys: []int{1}, lookout: true, Offered: it.Exists()})
	}
}

// AppendOneStream appends, as RESP, a call of XREAD or XREADGROUP for the stream at position i alone.
func AppendOneStream(dst []byte, args [][]byte, i int) []byte {
	at := streamsAt(args)
	w := resp.Writer{B: dst}
	w.Array(at + 2)
	appendBulks(&w, args[:at])
	w.Bulk(args[i])
	w.Bulk(args[i+(len(args)-at)/2])
	return w.B
}

// AppendNoPop appends, as RESP, a write that takes nothing from a key. Sent with the id of an earlier request, it gets the reply to that, if that has been done.
func AppendNoPop(dst, key []byte, t store.Type) []byte {
	w := resp.Writer{B: dst}
	if t == store.TypeStream {
		w.Array(4)
		w.BulkString("XACK")
		w.Bulk(key)
		w.BulkInt(0)
		w.BulkInt(0)
		return w.B
	}
	w.Array(3)
	if t == store.TypeZset {
		w.BulkString("ZPOPMIN")
	} else {
		w.BulkString("LPOP")
	}
	w.Bulk(key)
	w.BulkInt(0)
	return w.B
}

// IsNoPop reports whether a reply is that of such a write, and of no request before it.
func IsNoPop(reply []byte) bool {
	n, _, isArray := resp.ParseArray(reply)
	return isArray && n <= 0 || string(reply) == "$-1\r\n" || string(reply) == ":0\r\n" || bytes.HasPrefix(reply, wrongTypeReply)
}

var wrongTypeReply = []byte("-WRONGTYPE ")

// WaitsFor says what a call waits for when none of its keys can serve it. It looks at no key. It answers false if the arguments are wrong; then the error is in c.Out.
func (c *Ctx) WaitsFor(row *Row) (w Wait, ok bool) {
	c.Row = row
	c.wait.asked, c.wait.blind = false, true
	c.invoke(row)
	w, ok = c.wait.Wait, c.wait.asked
	c.wait.asked, c.wait.blind, c.wait.Wait = false, false, Wait{}
	return w, ok
}

// AppendAtOnce appends, as RESP, the command that does the same as a call of a row with Pops for the key at position i, and does not wait.
func (r *Row) AppendAtOnce(dst []byte, args [][]byte, i int) []byte {
	w := resp.Writer{B: dst}
	switch {
	case r.Keys != nil: // timeout numkeys key ... and more
		n, _ := strconv.Atoi(string(args[2]))
		rest := args[3+n:]
		w.Array(3 + len(rest))
		w.BulkString(r.Pops)
		w.BulkInt(1)
		w.Bulk(args[i])
		appendBulks(&w, rest)
	case r.LastKey > 0: // source destination ... timeout
		w.Array(len(args) - 1)
		w.BulkString(r.Pops)
		appendBulks(&w, args[1:len(args)-1])
	default:
		w.Array(2)
		w.BulkString(r.Pops)
		w.Bulk(args[i])
	}
	return w.B
}

func appendBulks(w *resp.Writer, args [][]byte) {
	for _, arg := range args {
		w.Bulk(arg)
	}
}

// AppendPopped appends the reply to a call of a row with Pops, made of the reply to what AppendAtOnce has made for a key. It answers false if that key had nothing.
func (r *Row) AppendPopped(dst, key, reply []byte) (_ []byte, ok bool) {
	n, body, isArray := resp.ParseArray(reply)
	switch {
	case resp.IsError(reply):
		return append(dst, reply...), true
	case isArray && n <= 0, string(reply) == "$-1\r\n":
		return dst, false
	case r.Keys != nil || r.LastKey > 0:
		return append(dst, reply...), true
	case !isArray:
		n, body = 1, reply
	}
	w := resp.Writer{B: dst}
	w.Array(1 + n)
	w.Bulk(key)
	w.Raw(body)
	return w.B, true
}
