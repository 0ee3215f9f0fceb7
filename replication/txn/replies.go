package txn

import (
	"encoding/binary"

	"github.com/ringcache/ringcache/internal/writeid"
)

// One transaction may do several requests. Its Reply is a list then, which begins with a byte that begins no reply to a client. For each request the list has
//
//	id | number of its slots | the slots, two bytes each | length of its reply | the reply
const listMark = 0

func isList(reply []byte) bool { return len(reply) > 0 && reply[0] == listMark }

// AppendReply adds a request to such a list, which is empty at first. The request had keys in these slots. An empty reply only says that the request was done.
func AppendReply(list []byte, id writeid.ID, slots []uint16, reply []byte) []byte {
	if len(list) == 0 {
		list = append(list, listMark)
	}
	list = binary.AppendUvarint(id.Append(list), uint64(len(slots)))
	for _, slot := range slots {
		list = binary.LittleEndian.AppendUint16(list, slot)
	}
	return append(binary.AppendUvarint(list, uint64(len(reply))), reply...)
}

// Replies calls fn with each request that the transaction has done in a slot, and its reply. It stops where a list makes no sense.
func (t *Txn) Replies(slot uint16, fn func(id writeid.ID, slot uint16, reply []byte)) {
	if !isList(t.Reply) {
		fn(t.Request, slot, t.Reply)
		return
	}
	for list := t.Reply[1:]; len(list) >= writeid.Size; {
		id, rest, _ := writeid.Parse(list)
		slots, rest, ok := cutCounted(rest, 2)
		if !ok {
			return
		}
		reply, rest, ok := cutCounted(rest, 1)
		if !ok {
			return
		}
		for ; len(slots) > 0; slots = slots[2:] {
			if binary.LittleEndian.Uint16(slots) == slot {
				fn(id, slot, reply)
				break
			}
		}
		list = rest
	}
}

// cutCounted reads a number, and as many things of a size in bytes.
func cutCounted(p []byte, size uint64) (things, rest []byte, ok bool) {
	n, at := binary.Uvarint(p)
	if at <= 0 || n > uint64(len(p[at:]))/size {
		return nil, nil, false
	}
	return p[at:][:n*size], p[at:][n*size:], true
}
