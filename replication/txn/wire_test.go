package txn

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/ringcache/ringcache/internal/writeid"
)

var someTxn = &Txn{
	ID: ID{7, 8}, Locks: []SlotLock{{16383, 5, 6}, {3, 1, 1 << 60}, {4, 2, 9}}, Request: writeid.ID{Origin: 5, Number: 4, Low: 2}, Reply: []byte("+OK"),
}

// someMessages returns a message of each kind.
func someMessages() (list []Message) {
	for kind := MsgLock; kind <= MsgStatus; kind++ {
		m := Message{Kind: kind, Epoch: 300, ID: ID{1 << 63, 2}, Slot: 3, Source: SlotLock{4, 3, 2}, Lock: SlotLock{3, 2, 1}, Wait: kind%2 == 0, Step: 5}
		m.Channels = kind == MsgLock
		m.Slots, m.Command, m.Result, m.Reply, m.Status = []uint16{3, 9}, []byte("INCR k"), []byte(":1"), []byte("*0"), Status(kind%4)
		if kind == MsgRun {
			m.Sequence, m.ID, m.Txn = 77, someTxn.ID, someTxn
			m.Time, m.Age = 1<<41, 300
		}
		if kind >= MsgPrepare {
			m.Txn = someTxn
		}
		list = append(list, m)
	}
	return append(list, Message{Kind: MsgUnlock}, Message{Kind: MsgReserve, Slot: 3, Slots: []uint16{4}})
}

func TestMessagesOnTheWire(t *testing.T) {
	for _, m := range someMessages() {
		p := AppendMessage(nil, &m, nil)
		got, err := ParseMessage(p, nil)
		if diff := cmp.Diff(m, got, cmpopts.EquateEmpty(), cmpopts.IgnoreUnexported(Txn{})); err != nil || diff != "" {
			t.Fatalf("%v: %s", err, diff)
		}
		for n := range p {
			if _, err := ParseMessage(p[:n], nil); !errors.Is(err, ErrWire) {
				t.Fatalf("%d of %d bytes of kind %d: %v", n, len(p), m.Kind, err)
			}
		}
		if _, err := ParseMessage(append(p, 0), nil); !errors.Is(err, ErrWire) {
			t.Fatalf("a byte more: %v", err)
		}
	}
	m := Message{Kind: MsgQuery, ID: someTxn.ID, Slot: 3, Source: SlotLock{Slot: 4}, Txn: someTxn}
	p := AppendMessage(nil, &m, someTxn)
	if got, err := ParseMessage(p, someTxn); err != nil || got.Txn != someTxn || len(p) > 60 {
		t.Fatalf("a transaction that was named before takes %d bytes: %v", len(p), err)
	}
	if _, err := ParseMessage(p, nil); !errors.Is(err, ErrWire) {
		t.Fatalf("nobody has named it: %v", err)
	}
	twice := *someTxn
	twice.Locks = []SlotLock{{3, 1, 1}, {4, 1, 1}, {4, 1, 1}}
	if _, _, err := ParseTxn(AppendTxn(nil, &twice)); !errors.Is(err, ErrWire) {
		t.Fatalf("a slot is there twice: %v", err)
	}
}

// FuzzMessage reads anything as a message, and gives it to a node that has a transaction under way.
func FuzzMessage(f *testing.F) {
	for _, m := range someMessages() {
		f.Add(AppendMessage(nil, &m, nil))
		f.Add(AppendMessage(nil, &m, someTxn))
	}
	f.Fuzz(func(t *testing.T, p []byte) {
		m, err := ParseMessage(p, someTxn)
		if err != nil {
			return
		}
		again, err := ParseMessage(AppendMessage(nil, &m, nil), nil)
		if diff := cmp.Diff(m, again, cmpopts.EquateEmpty(), cmpopts.IgnoreUnexported(Txn{})); err != nil || diff != "" {
			t.Fatalf("%v: %s", err, diff)
		}
		s := newSimAt(t, 1, 2, 1, map[uint16][]int{3: {0, 1}, 4: {1, 0}})
		n := s.nodes[0]
		n.n.Begin(writeid.ID{Origin: 1, Number: 1}, &simWork{r: &request{slots: []uint16{3, 4}, commands: []string{"log 3 a", "log 4 a"}}})
		m.From, m.To = s.nodes[1].id, n.id
		if m.Kind != MsgRun { // the simulated store accepts only its own commands
			n.n.Receive(&m)
			n.n.Tick(s.now + simTimeout)
		}
	})
}
