package txn

import (
	"encoding/binary"

	"github.com/ringcache/ringcache/internal/writeid"
)

// listPrefix, which starts no RESP reply, marks a Txn.Reply as the reply list of a group commit. Each element is
//
//	write ID | slot count | slots, two bytes each | reply length | reply
const listPrefix = 0

func isList(reply []byte) bool { return len(reply) > 0 && reply[0] == listPrefix }

// AppendReply adds a request with keys in slots to a reply list. An empty reply only records that the request ran.
func AppendReply(list []byte, id writeid.ID, slots []uint16, reply []byte) []byte {
	if len(list) == 0 {
		list = append(list, listPrefix)
	}
	list = binary.AppendUvarint(id.Append(list), uint64(len(slots)))
	for _, slot := range slots {
		list = binary.LittleEndian.AppendUint16(list, slot)
	}
	return appendBytes(list, reply)
}

// Replies calls fn for each request that the transaction ran in the slot. It stops at a malformed element.
func (t *Txn) Replies(slot uint16, fn func(id writeid.ID, slot uint16, reply []byte)) {
	if !isList(t.Reply) {
		fn(t.Request, slot, t.Reply)
		return
	}
	for d := (decoder{p: t.Reply[1:]}); len(d.p) > 0; {
		id, slots, reply := d.request(), d.items(2), d.bytes()
		for ; d.err == nil && len(slots) > 0; slots = slots[2:] {
			if binary.LittleEndian.Uint16(slots) == slot {
				fn(id, slot, reply)
				break
			}
		}
	}
}
