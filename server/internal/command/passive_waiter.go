package command

import (
	"bytes"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Passive waiters implement blocking commands whose keys span several primaries.
//
// The client's node registers a passive waiter for each key on its primary. The waiter queues like any blocked command,
// but gets a wake-up instead of an element. The client's node picks one wake-up and pops with a non-blocking command,
// so only the element that the client receives is removed. See docs/internals/waiting.md.

const passiveWaitName = "look-out"

// passiveWaitRow returns the internal command "LOOK-OUT key type 0", which statistics omit.
func (t *Table) passiveWaitRow() *Row {
	return &Row{
		Name: passiveWaitName, entry: entry{fullName: passiveWaitName, keyed: keyMany, number: t.Len()}, Arity: 4, Flags: ReadOnly | Blocking, FirstKey: 1, LastKey: 1, KeyStep: 1, Group: "generic",
		Block: Block{TimeoutAt: LastArg}, Fn: passiveWait,
	}
}

// AppendPassiveWait appends, as RESP, the request that registers a passive waiter on a key of type t.
func AppendPassiveWait(dst, key []byte, t store.Type) []byte {
	w := resp.Writer{B: dst}
	w.Array(4)
	w.BulkString(passiveWaitName)
	w.Bulk(key)
	w.BulkInt(int64(t))
	w.BulkInt(0)
	return w.B
}

// passiveWait registers a passive waiter. It replies only on errors.
func passiveWait(c *Ctx) {
	n, ok := store.ParseInt(c.Args[2])
	t := store.Type(n)
	if !ok || t != store.TypeList && t != store.TypeZset {
		c.Out.Error(resp.ErrSyntax)
		return
	}
	if _, it, ok := LookupBlocking(c, 1, t); ok {
		c.Block(Wait{Type: t, Keys: []int{1}, passive: true, InitiallyReady: it.Exists()})
	}
}

// AppendNoOpWrite appends, as RESP, a write that changes nothing. Sent with the ID of an earlier request, it fetches
// that request's reply, if the request was executed.
func AppendNoOpWrite(dst, key []byte, t store.Type) []byte {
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

// IsNoOpReply reports whether a reply comes from the no-op write itself, and not from the earlier request.
func IsNoOpReply(reply []byte) bool {
	n, _, isArray := resp.ParseArray(reply)
	return isArray && n <= 0 || string(reply) == "$-1\r\n" || string(reply) == ":0\r\n" || bytes.HasPrefix(reply, wrongTypeReply)
}

var wrongTypeReply = []byte("-WRONGTYPE ")

// WaitsFor returns what the loaded call would block on, without reading any key. If the arguments are invalid, it
// returns false with the error in c.Out.
func (c *Ctx) WaitsFor(row *Row) (w Wait, ok bool) {
	c.Row = row
	c.wait.blocked, c.wait.dryRun = false, true
	c.invoke(row)
	w, ok = c.wait.Wait, c.wait.blocked
	c.wait.blocked, c.wait.dryRun, c.wait.Wait = false, false, Wait{}
	return w, ok
}

// AppendNonBlocking appends, as RESP, the non-blocking equivalent of args for the key at position i.
func (r *Row) AppendNonBlocking(dst []byte, args [][]byte, i int) []byte {
	w := resp.Writer{B: dst}
	switch {
	case r.Keys != nil: // BLMPOP and BZMPOP: timeout numkeys key... options
		n, _ := strconv.Atoi(string(args[2]))
		rest := args[3+n:]
		w.Array(3 + len(rest))
		w.BulkString(r.NonBlocking)
		w.BulkInt(1)
		w.Bulk(args[i])
		appendBulks(&w, rest)
	case r.LastKey > 0: // BLMOVE and BRPOPLPUSH: source destination ... timeout
		w.Array(len(args) - 1)
		w.BulkString(r.NonBlocking)
		appendBulks(&w, args[1:len(args)-1])
	default:
		w.Array(2)
		w.BulkString(r.NonBlocking)
		w.Bulk(args[i])
	}
	return w.B
}

func appendBulks(w *resp.Writer, args [][]byte) {
	for _, arg := range args {
		w.Bulk(arg)
	}
}

// AppendPopped converts the reply to an AppendNonBlocking request into the blocking command's reply, and appends it. It
// returns false if the key was empty.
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
