package txn

import (
	"fmt"
	"testing"

	"github.com/ringcache/ringcache/internal/writeid"
)

func someReplies() []byte {
	list := AppendReply(nil, writeid.ID{Origin: 7, Number: 1}, []uint16{3, 300}, []byte("+a"))
	list = AppendReply(list, writeid.ID{Origin: 7, Number: 2}, []uint16{300, 4}, nil)
	return AppendReply(list, writeid.ID{Origin: 8, Number: 3}, []uint16{4, 3}, []byte("+c"))
}

func TestReplies(t *testing.T) {
	own := writeid.ID{Origin: 9, Number: 9}
	for _, c := range []struct {
		reply []byte
		slot  uint16
		want  string
	}{
		{someReplies(), 3, "1+a 3+c "}, {someReplies(), 300, "1+a 2 "}, {someReplies(), 5, ""}, {[]byte("+OK"), 5, "9+OK "}, {nil, 5, "9 "},
	} {
		got := ""
		(&Txn{Request: own, Reply: c.reply}).Replies(c.slot, func(id writeid.ID, _ uint16, reply []byte) { got += fmt.Sprintf("%d%s ", id.Number, reply) })
		if got != c.want {
			t.Errorf("%q in slot %d: got %q, want %q", c.reply, c.slot, got, c.want)
		}
	}
}

// Decoding any reply list yields no more bytes than it has, and the same with an index.
func FuzzReplies(f *testing.F) {
	f.Add(someReplies(), uint16(3))
	f.Fuzz(func(t *testing.T, list []byte, slot uint16) {
		var scanned, indexed []byte
		txn := &Txn{Reply: list, Locks: make([]SlotLock, maxLinearKeys+1)}
		txn.Replies(slot, func(_ writeid.ID, _ uint16, reply []byte) { scanned = append(scanned, reply...) })
		txn.indexReplies()
		txn.Replies(slot, func(_ writeid.ID, _ uint16, reply []byte) { indexed = append(indexed, reply...) })
		if len(scanned) > len(list) || string(scanned) != string(indexed) {
			t.Fatalf("a list of %d bytes has the replies %q, and %q with an index", len(list), scanned, indexed)
		}
	})
}
