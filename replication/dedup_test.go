package replication

import (
	"bytes"
	"testing"

	"github.com/ringcache/ringcache/internal/writeid"
)

// Records of one request share identical replies, which count once. A different reply is stored separately.
func TestRecordsShareReply(t *testing.T) {
	var q DedupTable
	id, long, other := writeid.ID{Origin: 1, Number: 1, Low: 1}, bytes.Repeat([]byte("a"), MaxReply), bytes.Repeat([]byte("b"), MaxReply)
	replyOf := func(slot uint16) []byte {
		if slot == 50 {
			return other
		}
		return long
	}
	for slot := range uint16(100) {
		q.Record(id, slot, replyOf(slot))
		q.Record(writeid.ID{Origin: 1, Number: 2 + uint64(slot), Low: 1}, slot, []byte("+OK\r\n"))
	}
	for slot := range uint16(100) {
		if reply, _ := q.Lookup(id, slot); !bytes.Equal(reply, replyOf(slot)) {
			t.Fatalf("slot %d has %.10q", slot, reply)
		}
	}
	o := q.shard(1).mu.origins[1]
	kept := o.bytes
	q.Record(writeid.ID{Origin: 1, Number: 200, Low: 200}, 0, nil)
	if kept != 2*MaxReply || o.bytes != 0 {
		t.Errorf("%d bytes were counted, and %d are left", kept, o.bytes)
	}
}
