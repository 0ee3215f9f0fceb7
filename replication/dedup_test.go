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

// A batch waits for a failover, while its event loop keeps sending others with long replies.
func TestOldestReplySurvivesLaterOnes(t *testing.T) {
	var q DedupTable
	id := func(number uint64) writeid.ID { return writeid.ID{Origin: 1, Number: number, Low: 1} }
	const last = 2 * maxRecordBytes / MaxReply
	long := make([]byte, MaxReply)
	for number := range uint64(last) {
		q.Record(id(1+number), 0, long)
		q.Record(id(1+number), 1, long)
	}
	for number, want := range map[uint64]int{1: MaxReply, last / 2: 0, last: MaxReply} {
		if reply, status := q.Lookup(id(number), 0); status != Applied || len(reply) != want {
			t.Errorf("write %d has the status %d and %d bytes of reply, want %d", number, status, len(reply), want)
		}
	}
	q.Record(writeid.ID{Origin: 1, Number: last + 1, Low: last + 1}, 0, nil)
	if o := q.shard(1).mu.origins[1]; o.bytes != 0 || o.pinned != 0 {
		t.Errorf("%d bytes and %d pinned ones are left", o.bytes, o.pinned)
	}
}
