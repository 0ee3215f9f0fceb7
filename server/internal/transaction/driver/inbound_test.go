package driver

import (
	"bytes"
	"encoding/binary"
	"errors"
	"runtime"
	"testing"
	"weak"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
)

func framed(list ...txn.Message) (b []byte) {
	for i := range list {
		start := len(b)
		b = txn.AppendMessage(append(b, 0, 0, 0, 0), &list[i], nil)
		binary.LittleEndian.PutUint32(b[start:], uint32(len(b)-start-lengthBytes))
	}
	return b
}

func newInbound(d *Driver) *inbound {
	opt := LoopOptions{WriteGuard: func() command.WriteGuard { return nil }}
	return &inbound{loop: &Loop{driver: d, opt: opt, willPoll: true}, from: "other"}
}

// readAll delivers bytes in reads of the given sizes plus one.
func readAll(d *Driver, all, sizes []byte) (_ []txn.Message, err error) {
	in := newInbound(d)
	for len(all) > 0 && err == nil {
		n := len(all)
		if len(sizes) > 0 {
			n, sizes = min(n, int(sizes[0])+1), sizes[1:]
		}
		p := bytes.Clone(all[:n])
		err, all = in.read(p), all[n:]
		clear(p) // an event loop reuses its read buffer
	}
	return d.queue.mu.messages, err
}

func TestArrivingMessagesAreCounted(t *testing.T) {
	all := framed(txn.Message{Kind: txn.MsgUnlock, Slot: 1}, txn.Message{Kind: txn.MsgRun, Slots: []uint16{2}, Command: make([]byte, 1000)})
	for _, n := range []int{1, len(all) / 2, len(all)} {
		d := new(Driver)
		if _, err := readAll(d, all[:n], []byte{0, 100}); err != nil || d.arrived.Load() != int64(n) {
			t.Errorf("%d of %d bytes are counted: %v", d.arrived.Load(), n, err)
		}
	}
}

// Messages are decoded correctly however the reads split them.
func TestSplitMessages(t *testing.T) {
	long := bytes.Repeat([]byte("long"), 100_000)
	want := []txn.Message{
		{Kind: txn.MsgUnlock, Slot: 1}, {Kind: txn.MsgRun, Slots: []uint16{2}, Command: long}, {Kind: txn.MsgResult, Slot: 3, Result: []byte("short")}, {Kind: txn.MsgKeepalive, Slot: 4},
	}
	for _, sizes := range [][]byte{nil, {0, 0, 0, 0, 0}, bytes.Repeat([]byte{200}, 3000)} {
		got, err := readAll(&Driver{}, framed(want...), sizes)
		if err != nil || len(got) != len(want) {
			t.Fatalf("%d messages, %v", len(got), err)
		}
		for i := range got {
			if got[i].Kind != want[i].Kind || got[i].Slot != want[i].Slot || !bytes.Equal(got[i].Command, want[i].Command) || got[i].From != "other" {
				t.Errorf("message %d is of kind %d for slot %d, from %q", i, got[i].Kind, got[i].Slot, got[i].From)
			}
		}
	}
	if _, err := readAll(&Driver{}, []byte{0xff, 0xff, 0xff, 0xff}, nil); !errors.Is(err, errMessage) {
		t.Errorf("a message of 4 GB: %v", err)
	}
}

// A connection keeps its last descriptor. That must not keep the buffer of a long step, which no ledger counts by then.
func TestLongMessageIsNotKept(t *testing.T) {
	descriptor := &txn.Txn{Locks: []txn.SlotLock{{Slot: 1}, {Slot: 2}}, Reply: []byte("+OK\r\n")}
	all := framed(
		txn.Message{Kind: txn.MsgRun, Slots: []uint16{2}, Command: make([]byte, 1<<20)},
		txn.Message{Kind: txn.MsgPrepare, Slot: 2, Txn: descriptor},
	)
	d := new(Driver)
	in := newInbound(d)
	if err := in.read(all); err != nil {
		t.Fatal(err)
	}
	buffer := weak.Make(&d.queue.mu.messages[0].Command[0])
	d.queue.mu.round = d.queue.mu.emptied()
	if runtime.GC(); buffer.Value() != nil {
		t.Error("the buffer is still in memory")
	}
	if !bytes.Equal(in.lastTxn.Reply, descriptor.Reply) {
		t.Errorf("the descriptor has the reply %q", in.lastTxn.Reply)
	}
}

// No input causes a panic, and the result does not depend on how the reads split it.
func FuzzRead(f *testing.F) {
	f.Add(framed(txn.Message{Kind: txn.MsgUnlock, Slot: 1}, txn.Message{Kind: txn.MsgKeepalive}), []byte{3, 4})
	f.Add([]byte{1, 0, 0, 0, 0}, []byte{})
	f.Fuzz(func(t *testing.T, all, sizes []byte) {
		want, wantErr := readAll(&Driver{}, all, nil)
		if got, err := readAll(&Driver{}, all, sizes); len(got) != len(want) || (err == nil) != (wantErr == nil) {
			t.Errorf("%d messages, %v; in one read %d, %v", len(got), err, len(want), wantErr)
		}
	})
}
