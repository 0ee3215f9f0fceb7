package driver

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"testing"

	"github.com/ringcache/ringcache/replication/txn"
)

// splitConn delivers its bytes in reads of the given sizes plus one, followed by EOF.
type splitConn struct {
	net.Conn
	all   []byte
	sizes []byte
}

func (p *splitConn) Read(b []byte) (int, error) {
	if len(p.all) == 0 {
		return 0, io.EOF
	}
	n := len(p.all)
	if len(p.sizes) > 0 {
		n = min(n, int(p.sizes[0])+1)
		p.sizes = p.sizes[1:]
	}
	n = copy(b, p.all[:n])
	p.all = p.all[n:]
	return n, nil
}

func framed(list ...txn.Message) (b []byte) {
	for i := range list {
		start := len(b)
		b = txn.AppendMessage(append(b, 0, 0, 0, 0), &list[i], nil)
		binary.LittleEndian.PutUint32(b[start:], uint32(len(b)-start-lengthBytes))
	}
	return b
}

func readAll(all, sizes []byte) ([]txn.Message, error) {
	n := &Driver{}
	n.queue.wake = make(chan struct{}, 1)
	err := n.read(&splitConn{all: all, sizes: sizes}, "other")
	return n.queue.mu.messages, err
}

// Messages are decoded correctly however the reads split them.
func TestSplitMessages(t *testing.T) {
	long := bytes.Repeat([]byte("long"), 100_000)
	want := []txn.Message{
		{Kind: txn.MsgUnlock, Slot: 1}, {Kind: txn.MsgRun, Slots: []uint16{2}, Command: long}, {Kind: txn.MsgResult, Slot: 3, Result: []byte("short")}, {Kind: txn.MsgKeepalive, Slot: 4},
	}
	for _, sizes := range [][]byte{nil, {0, 0, 0, 0, 0}, bytes.Repeat([]byte{200}, 3000)} {
		got, err := readAll(framed(want...), sizes)
		if !errors.Is(err, io.EOF) || len(got) != len(want) {
			t.Fatalf("%d messages, %v", len(got), err)
		}
		for i := range got {
			if got[i].Kind != want[i].Kind || got[i].Slot != want[i].Slot || !bytes.Equal(got[i].Command, want[i].Command) || got[i].From != "other" {
				t.Errorf("message %d is of kind %d for slot %d, from %q", i, got[i].Kind, got[i].Slot, got[i].From)
			}
		}
	}
	if _, err := readAll([]byte{0xff, 0xff, 0xff, 0xff}, nil); !errors.Is(err, errMessage) {
		t.Errorf("a message of 4 GB: %v", err)
	}
}

// Any input ends with an error rather than a panic.
func FuzzRead(f *testing.F) {
	f.Add(framed(txn.Message{Kind: txn.MsgUnlock, Slot: 1}, txn.Message{Kind: txn.MsgKeepalive}), []byte{3, 4})
	f.Add([]byte{1, 0, 0, 0, 0}, []byte{})
	f.Fuzz(func(t *testing.T, all, sizes []byte) {
		if _, err := readAll(all, sizes); err == nil {
			t.Error("the stream has no end")
		}
	})
}
