package replication

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// fuzzMap returns a map of two nodes: the primary and the replica of slots 0 to 9.
func fuzzMap(t testing.TB) *ring.Map {
	m := ring.NewMap()
	for i := range 2 {
		next, err := m.Apply(ring.AddNode{Node: ring.Node{ID: nodeID(i), Addr: "127.0.0.1:7000", Incarnation: 1}})
		if err != nil {
			t.Fatal(err)
		}
		m = next
	}
	m, err := m.Apply(ring.SetSlots{Slots: []ring.SlotRange{{Start: 0, End: 9}}, Primary: nodeID(0), Add: []ring.NodeID{nodeID(1)}})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// A receiver must not panic, must behave the same however its input is split, and must respond with valid frames.
func FuzzReceiver(f *testing.F) {
	hello := appendFrame(nil, frameHello, version, 0, 1, 5, 0, 0, 1)
	open := appendFrame(bytes.Clone(hello), frameStart, 0, 0, 5, 100)
	live := appendFrame(bytes.Clone(open), frameAttach, 0, 3, 3, 3, 0, 0)
	f.Add(live, 50)
	f.Add(AppendEffect(bytes.Clone(live), 3, 1, words("SET", "k", "v"), writeid.ID{Origin: 1, Number: 2, Low: 1}, []byte("+OK")), 120)
	synced := appendFrame(appendFrame(bytes.Clone(open), frameAttach, 0, 3, 3, 3, 3, 9), frameSyncBegin, 0, 3, 7)
	synced = writeid.ID{Origin: 7, Number: 7, Low: 0}.Append(appendHeader(synced, writeid.Size+2, frameRecord, 0, 3))
	synced = append(synced, "ok"...)
	synced = AppendEffect(synced, 3, 0, words("RPUSH", "k", "v"), writeid.ID{}, nil)
	synced, _ = AppendImage(synced, -1, 3, 1, true, []byte("SET k v\n"))
	synced, _ = AppendDensityImage(synced, -1, 3, 1, []byte("SET d v\n"))
	synced = AppendHints(synced, HintHeader{Now: 9, Mode: AccessDensity, Copied: true}, []AccessHint{{Hash: 1, Access: 2, Slot: 3, DB: 1}})
	f.Add(appendFrame(synced, frameSyncEnd, 0, 3, 3, 9), 200)
	run := AppendEffect(AppendEffect(nil, 3, 0, words("SET", "a", "1"), writeid.ID{}, nil), 3, 0, words("DEL", "b"), writeid.ID{}, nil)
	Chain(run)
	f.Add(append(bytes.Clone(live), run...), 140)
	f.Add(appendFrame(appendFrame(appendFrame(bytes.Clone(live), frameTerm, 0, 3, 9), framePing, 0, 0, 7), frameDetach, 0, 3), 10)
	f.Add(appendFrame(bytes.Clone(open), frameAttach, 0, 3, 1<<40, 3, 0, 0), 10)
	f.Add(appendResyncMarker(bytes.Clone(live), 3), 10)
	f.Add(appendFrame(nil, frameAck, 0, 0, 1), 3)
	tx := transaction(1, 3, 4)
	part := txn.Entry{Kind: txn.EntryPrepare, Txn: tx, Data: AppendEffect(nil, 3, 0, words("SET", "a", "1"), writeid.ID{}, nil)}
	decided, _ := appendEntry(bytes.Clone(live), 3, &part, txn.ID{})
	decided = append(append(decided, part.Data...), run...)
	decided, _ = appendEntry(decided, 3, &txn.Entry{Kind: txn.EntryCommit, Txn: tx}, tx.ID)
	f.Add(decided, 200)
	for _, e := range []txn.Entry{{Kind: txn.EntryAbort, Txn: tx}, {Kind: txn.EntryAbort, Txn: tx, Undo: true}, {Kind: txn.EntryForget, Txn: tx}, {Kind: txn.EntryReset, Term: 3}} {
		decided, _ = appendEntry(decided, 3, &e, txn.ID{})
		f.Add(decided, 220)
	}
	m := fuzzMap(f)
	f.Fuzz(func(t *testing.T, p []byte, at int) {
		run := func(parts ...[]byte) (string, bool) {
			ks, recv := newKeyspace(t), new(Inbound)
			recv.SetMap(m, nodeID(1))
			r := NewReceiver(ReceiverOptions{
				Self: nodeID(1), Peer: nodeID(0), Incarnation: 1, Target: ks, Positions: new(Positions), Dedup: new(DedupTable), Inbound: recv,
			})
			var rest, out []byte
			var err error
			for _, part := range parts {
				if rest, out, err = r.Receive(slices.Concat(rest, part), out, 0); err != nil {
					break
				}
			}
			for left := out; len(left) > 0; {
				_, _, after, ok, err := parseFrame(left, true)
				if err != nil || !ok {
					t.Fatalf("it answers no frames: %v", err)
				}
				left = after
			}
			text := fmt.Sprint(r.opt.Positions.Get(3), r.opt.Positions.inDoubt(3), r.opt.Positions.txn.tails.Load())
			for slot := range ks.slots {
				if ks.slots[slot] != nil {
					text += ks.text(uint16(slot))
				}
			}
			return text, err == nil
		}
		whole, ok := run(p)
		at = max(0, min(at, len(p)))
		if torn, tornOK := run(p[:at], p[at:]); torn != whole || tornOK != ok {
			t.Fatalf("torn at %d: %q, %v; whole: %q, %v", at, torn, tornOK, whole, ok)
		}
	})
}

// A sender must not panic, nor treat unsent bytes as acknowledged.
func FuzzSender(f *testing.F) {
	welcome := appendFrame(nil, frameWelcome, version, 0, 1, 0, 0)
	f.Add(welcome)
	f.Add(appendFrame(bytes.Clone(welcome), frameAck, 0, 0, 40))
	f.Add(appendFrame(appendFrame(bytes.Clone(welcome), frameDiverged, 0, 3, 80), frameAck, 0, 0, 400))
	f.Add(appendFrame(bytes.Clone(welcome), frameAck, 0, 0, 1<<60))
	f.Add(appendFrame(nil, frameHello, version, 0, 1, 5, 0, 0, 1))
	m := fuzzMap(f)
	f.Fuzz(func(t *testing.T, p []byte) {
		ks := newKeyspace(t)
		s := NewSender(SenderOptions{
			Self: nodeID(0), Peer: nodeID(1), Incarnation: 1, Buffer: 1 << 16, NodeTimeout: testTimeout, Source: ks, Positions: new(Positions),
		})
		s.SetMap(m)
		s.Open(0)
		var rest, out []byte
		var err error
		for len(p) > 0 && err == nil {
			n := min(len(p), headerSize+24)
			rest, err = s.Receive(slices.Concat(rest, p[:n]), 0)
			p = p[n:]
			s.Sync(0, 1<<16)
			out = s.Take(out[:0], 1<<16)
			if s.Acked() > s.End() && s.State().Required > 0 {
				t.Fatalf("acknowledged up to %d of %d", s.Acked(), s.End())
			}
		}
		s.Report()
		s.ReportAcked(1)
		s.Tick(testTimeout)
		s.Closed(testTimeout, false)
	})
}

// Every decodable effect survives a round trip.
func FuzzEffect(f *testing.F) {
	for _, id := range []writeid.ID{{}, {Origin: 1, Number: 2, Low: 3}} {
		e := AppendEffect(nil, 3, 4, words("SET", "key", string(make([]byte, 300))), id, []byte("+OK"))
		f.Add(e[5], e[headerSize:])
	}
	f.Add(uint8(0), []byte{0})
	f.Add(uint8(0), []byte{1, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 1})
	f.Fuzz(func(t *testing.T, info uint8, body []byte) {
		var e, e2 effect
		err := e.parse(header{uint32(len(body)), frameEffect, info, 3}, body, nil)
		if err != nil {
			return
		}
		again := AppendEffect(nil, 3, int(info&infoDB), e.args, e.id, e.reply)
		h, b, rest, ok, err := parseFrame(again, false)
		if err != nil || !ok || len(rest) > 0 {
			t.Fatalf("its frame is wrong: %v", err)
		}
		err = e2.parse(h, b, nil)
		if err != nil || e2.id != e.id || !bytes.Equal(e2.reply, e.reply) || !slices.EqualFunc(e2.args, e.args, bytes.Equal) {
			t.Fatalf("%v, %v", e2, err)
		}
	})
}

// Every decodable transaction entry survives a round trip.
func FuzzEntry(f *testing.F) {
	tx := transaction(1, 3, 4)
	part := txn.Entry{Kind: txn.EntryPrepare, Txn: tx, Data: AppendEffect(nil, 3, 0, words("SET", "a", "1"), writeid.ID{}, nil)}
	for _, e := range []txn.Entry{part, {Kind: txn.EntryCommit, Txn: tx}, {Kind: txn.EntryAbort, Txn: tx}, {Kind: txn.EntryForget, Txn: tx}, {Kind: txn.EntryReset, Term: 3}} {
		frames, _ := appendEntry(nil, 3, &e, tx.ID)
		f.Add(frames[4], frames[5], append(frames[headerSize:], e.Data...))
	}
	f.Fuzz(func(t *testing.T, typ, info uint8, body []byte) {
		r := &Receiver{in: new(incoming)}
		if err := r.handleTxn(txn.AppendTxn(nil, tx)); err != nil {
			t.Fatal(err)
		}
		frame := append(appendHeader(nil, uint32(len(body)), frameType(typ), info, 3), body...)
		h, body, _, ok, err := parseFrame(frame, false)
		if err != nil || !ok || h.typ != framePrepare && h.typ != frameOutcome && h.typ != frameReset {
			return
		}
		e, err := r.parseEntry(h, body)
		if err != nil {
			return
		}
		again, _ := appendEntry(nil, 3, &e, tx.ID)
		if again = append(again, e.Data...); !bytes.Equal(again, frame) {
			t.Fatalf("%x is written as %x", frame, again)
		}
	})
}
