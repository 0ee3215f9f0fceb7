package replication

import (
	"bytes"
	"testing"

	"github.com/ringcache/ringcache/replication/txn"
)

type bufferSink struct{ bytes.Buffer }

func (s *bufferSink) Reserve(n int) []byte { s.Grow(n); return s.AvailableBuffer() }
func (s *bufferSink) Commit(n int)         { s.Write(s.AvailableBuffer()[:n]) }
func (*bufferSink) Fail(error)             {}

// The primary slots and each stream have their own copy of a descriptor. One without the reply is no substitute.
func TestDescriptorIsRecordedOnce(t *testing.T) {
	const reply = "+the reply"
	sink := new(bufferSink)
	r := new(Positions).AddRecorder(sink)
	for _, text := range []string{"", reply, reply, reply} {
		descriptor := &txn.Txn{ID: txn.ID{Origin: 1, Number: 1}, Locks: []txn.SlotLock{{}}, Reply: []byte(text)}
		r.writeEntry(0, &txn.Entry{Kind: txn.EntryPrepare, Txn: descriptor})
	}
	if n := bytes.Count(sink.Bytes(), []byte(reply)); n != 1 {
		t.Errorf("the reply is recorded %d times", n)
	}
}
