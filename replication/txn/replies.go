package txn

import (
	"encoding/binary"
	"slices"

	"github.com/ringcache/ringcache/internal/writeid"
)

// listPrefix, which starts no RESP reply, marks a Txn.Reply as the reply list of a group commit. Each element is
//
//	write ID | slot count | slots, two bytes each | reply length | reply
const listPrefix = 0

func isList(reply []byte) bool { return len(reply) > 0 && reply[0] == listPrefix }

// isRetained reports whether the reply of a transaction with that many slots is kept for retries. A group commit's
// reply list always is, because it names the requests.
func isRetained(reply []byte, slots int) bool {
	const (
		maxReply   = 1 << 20   // replication.MaxReply: no log records a longer one
		maxReplies = 256 << 20 // for all slots together, since a node compares the reply once per slot
	)
	return isList(reply) || len(reply) <= maxReply && len(reply)*slots <= maxReplies
}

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
	if t.replies != nil && t.replies.size == len(t.Reply) {
		t.replies.each(t.Reply, slot, fn)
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

// records reports whether the transaction records a request in the slot.
func (t *Txn) records(request writeid.ID, slot uint16) (found bool) {
	t.Replies(slot, func(id writeid.ID, _ uint16, _ []byte) { found = found || requestKey(id) == requestKey(request) })
	return found
}

// replyIndex finds the elements of a reply list by slot. Without it, each slot would scan the whole list.
type replyIndex struct {
	size    int      // of the list
	entries []uint64 // ascending: a slot in the high half, and the offset of an element in the low half
}

// indexReplies builds the index if it pays off. It must be called before the descriptor is shared.
func (t *Txn) indexReplies() {
	if len(t.Locks) <= maxLinearKeys || !isList(t.Reply) {
		return
	}
	entries := make([]uint64, 0, len(t.Locks))
	for d := (decoder{p: t.Reply[1:]}); len(d.p) > 0; {
		offset := uint64(len(t.Reply) - len(d.p))
		_, slots, _ := d.request(), d.items(2), d.bytes()
		for ; d.err == nil && len(slots) > 0; slots = slots[2:] {
			entries = append(entries, uint64(binary.LittleEndian.Uint16(slots))<<32|offset)
		}
	}
	slices.Sort(entries)
	t.replies = &replyIndex{len(t.Reply), slices.Compact(entries)}
}

func (x *replyIndex) each(list []byte, slot uint16, fn func(id writeid.ID, slot uint16, reply []byte)) {
	at, _ := slices.BinarySearch(x.entries, uint64(slot)<<32)
	for ; at < len(x.entries) && x.entries[at]>>32 == uint64(slot); at++ {
		d := decoder{p: list[uint32(x.entries[at]):]}
		id, _, reply := d.request(), d.items(2), d.bytes()
		fn(id, slot, reply)
	}
}
