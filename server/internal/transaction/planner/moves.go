package planner

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// keyOp returns an op on the source (key 1) or the destination (key 2) of a move.
func (c *call) keyOp(key int, flags command.Flag, name string, args ...[]byte) op {
	return op{slots: c.slots[key-1 : key], flags: flags, args: append([][]byte{[]byte(name), c.Args[key]}, args...), db: c.DB, proto: c.Proto}
}

func (c *call) readOp(key int, name string, args ...[]byte) op {
	return c.keyOp(key, command.ReadOnly, name, args...)
}

func (c *call) writeOp(key int, name string, args ...[]byte) op {
	return c.keyOp(key, c.Row.Flags, name, args...)
}

// finalWrites returns a last, atomic stage with a known reply.
func finalWrites(reply []byte, ops ...op) stage {
	return stage{ops: ops, atomic: true, last: true, then: func([][]byte) stage { return finished(reply) }}
}

// isOther reports whether a TYPE reply shows an existing key of another type than name.
func isOther(reply []byte, name string) bool {
	is, _ := resp.ParseBulk(reply)
	return !missing(reply) && string(is) != name
}

func missing(reply []byte) bool { return bytes.Equal(reply, []byte("+none\r\n")) }

// moveCopies is how often a moved element is in memory besides the reply: as read, as popped, in the step that pushes
// it, and in the message of that step.
const moveCopies = 4

// moveElement plans LMOVE and its variants as a pop and a push.
func moveElement(w *work, c *call) stage {
	none := w.dryRun(c)
	if resp.IsError(none) {
		return finished(none)
	}
	from, to := "RIGHT", "LEFT"
	if len(c.Args) > 4 { // LMOVE and BLMOVE name the ends
		from, to = strings.ToUpper(string(c.Args[3])), strings.ToUpper(string(c.Args[4]))
	}
	index := c.moves
	if c.moves++; from == "RIGHT" {
		index = -c.moves
	}
	reads := []op{c.readOp(1, "LINDEX", strconv.AppendInt(nil, int64(index), 10)), c.readOp(2, "TYPE")}
	if c.moves > 1 { // the earlier moves pop nothing if the destination has the wrong type
		reads = append(reads, c.readOp(1, "TYPE"))
	}
	return stage{ops: reads, then: func(replies [][]byte) stage {
		elem, ok := resp.ParseBulk(replies[0])
		sourceExists := func() bool { return elem != nil || len(replies) > 2 && !missing(replies[2]) }
		switch {
		case !ok:
			return finished(replies[0])
		case isOther(replies[1], "list") && sourceExists():
			return finished(wrongType)
		case elem == nil:
			return finished(none)
		case len(elem) > w.largestReply(moveCopies*len(elem)):
			return finished(noMemory)
		}
		return finalWrites(replies[0], c.writeOp(1, from[:1]+"POP"), c.writeOp(2, to[:1]+"PUSH", elem))
	}}
}

// Follow implements txn.Follower. In a run of identical list moves, each reads the element after that of the previous
// one, so the whole run takes two rounds.
func (w *work) Follow(previous txn.Work) bool {
	p, ok := previous.(*work)
	if !ok || w.exec || p.exec {
		return false
	}
	c, before := &w.calls[0], &p.calls[0]
	if before.moves == 0 || c.DB != before.DB || !slices.EqualFunc(c.Args, before.Args, bytes.Equal) {
		return false
	}
	c.moves = before.moves
	return true
}

var wrongType = []byte("-" + resp.ErrWrongType + "\r\n")

// moveMember plans SMOVE.
func moveMember(_ *work, c *call) stage {
	member := c.Args[3]
	return stage{ops: []op{c.readOp(1, "TYPE"), c.readOp(1, "SISMEMBER", member), c.readOp(2, "TYPE")}, then: func(replies [][]byte) stage {
		switch {
		case missing(replies[0]):
			return finished(intReply(0))
		case isOther(replies[0], "set"), isOther(replies[2], "set"):
			return finished(wrongType)
		case bytes.Equal(replies[1], intReply(0)):
			return finished(intReply(0))
		}
		return finalWrites(intReply(1), c.writeOp(1, "SREM", member), c.writeOp(2, "SADD", member))
	}}
}

// moveKey plans RENAME, RENAMENX and COPY.
func moveKey(w *work, c *call) stage {
	none := w.dryRun(c)
	copies, replaces, db := c.Row.Edit == command.EditCopy, c.Row.Edit == command.EditRename, c.DB
	if copies {
		if resp.IsError(none) {
			return finished(none)
		}
		db, replaces = command.CopyOptions(c.Args, c.DB)
	}
	image, there := c.readOp(1, ""), c.readOp(2, "EXISTS")
	image.args, there.db = w.imageToMove(c), db
	return stage{ops: []op{image, there}, then: func(replies [][]byte) stage {
		_, effects, ok := command.ParseImage(replies[0])
		switch {
		case resp.IsError(replies[0]):
			return finished(replies[0])
		case !ok:
			return finished(internal)
		case len(effects) == 0:
			return finished(none)
		case !replaces && !bytes.Equal(replies[1], intReply(0)):
			return finished(intReply(0))
		}
		reply := intReply(1)
		if c.Row.Edit == command.EditRename {
			reply = []byte("+OK\r\n")
		}
		var arrive []op
		for _, args := range effects {
			args[1] = c.Args[2] // redirect the effect to the destination
			arrive = append(arrive, op{slots: c.slots[1:2], flags: c.Row.Flags, args: args, db: db, proto: c.Proto})
		}
		s := finalWrites(reply, append(w.moveEvents(c, db), arrive[0])...)
		if !copies {
			s.ops = append(s.ops, c.writeOp(1, "DEL"))
		}
		if len(effects) > 1 && len(effects[0]) > plainSet {
			return ifAlive(s, there, finalWrites(reply, arrive[1:]...))
		}
		s.ops = append(s.ops, arrive[1:]...)
		return s
	}}
}

// plainSet is the argument count of a SET without expiry. A serialized string may add a command that sets its encoding.
const plainSet = 3

// ifAlive runs next after first only if the key then exists. A string may have expired by its new primary's clock, and
// the effect that sets its encoding would recreate it without an expiry.
func ifAlive(first stage, exists op, next stage) stage {
	end := first.then
	first.ops, first.last = append(first.ops, exists), false
	first.then = func(replies [][]byte) stage {
		if bytes.Equal(replies[len(replies)-1], intReply(0)) {
			return end(replies)
		}
		return next
	}
	return first
}
