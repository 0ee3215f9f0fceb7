package replication

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// preSendTest is a value that is being pre-sent for a SET in slot 7.
type preSendTest struct {
	t         *testing.T
	p         *testNode
	l         *testLink
	word      []byte
	a         *PreSent
	callbacks int // number of callbacks
}

func startPreSend(t *testing.T, p *testNode, l *testLink, have int) *preSendTest {
	c := &preSendTest{t: t, p: p, l: l, word: bytes.Repeat([]byte("long word "), 3*preSendWindow/10)}
	c.a = l.s.PreSend(7, c.word, min(have, len(c.word)), func() { c.callbacks++ })
	return c
}

// done runs due callbacks, and reports whether the effect may be sent.
func (c *preSendTest) done() bool {
	for _, then := range c.l.s.PreSendCallbacks() {
		then()
	}
	return c.callbacks == 1
}

// set runs the SET on the primary, and returns the bytes that it added to the stream.
func (c *preSendTest) set(id writeid.ID) int {
	p, l := c.p, c.l
	p.ks.Lock(7)
	defer p.ks.Unlock(7)
	if err := p.ks.held(7).apply(0, []string{"SET", "k", string(c.word)}); err != nil {
		c.t.Fatal(err)
	}
	p.pos.Next(7, p.m.Slots[7].Epoch)
	before := l.s.End()
	effect, rest := AppendEffectZeroCopy(nil, 7, 0, [][]byte{[]byte("SET"), []byte("k"), c.word}, 2)
	l.s.AppendWith(7, TagZeroCopy(nil, effect, rest, id, []byte("+OK")), rest)
	return int(l.s.End() - before)
}

// Other effects wait for only a few chunks of a pre-sent value, and its own effect is short.
func TestPreSendInterleaves(t *testing.T) {
	c, p, r, l := pair(t, 7, 300)
	a := startPreSend(t, p, l, 1<<30)
	for i := 0; !a.done(); i++ {
		c.take(l, 1<<20)
		before := l.s.Acked()
		p.run(300, 0, writeid.ID{}, "SET", "k", "v")
		if wait := l.s.Last(300) - before; wait > preSendWindow+2*preSendBurst {
			t.Fatalf("an effect waits for %d bytes", wait)
		}
		c.deliver(l, len(l.down))
		c.deliverBack(l, len(l.up))
		if i > len(a.word)/preSendBurst+10 {
			t.Fatal("the pre-sent value does not come to an end")
		}
	}
	id := writeid.ID{Origin: 1, Number: 1, Low: 1}
	if n := a.set(id); n > 200 {
		t.Errorf("the effect has %d bytes", n)
	}
	l.s.EndPreSent(a.a)
	c.settle()
	c.equal(7, p, r)
	c.equal(300, p, r)
	if reply, how := r.req.Lookup(id, 7); how != Applied || string(reply) != "+OK" {
		t.Errorf("the replica remembers %q, %v", reply, how)
	}
	if len(r.ks.buffers) != 1 || !r.ks.buffers[0].discarded || len(r.recv.mu.from[p.id].mu.preSent) > 0 {
		t.Error("the replica keeps the pre-sent value")
	}
	if n := a.set(writeid.ID{}); n < len(a.word) { // again, without pre-sending
		t.Errorf("the effect has %d bytes, and nobody has its argument", n)
	}
	c.settle()
	c.equal(7, p, r)
}

// A value is pre-sent while it is still arriving from the client.
func TestPreSendStreams(t *testing.T) {
	c, p, r, l := pair(t, 7)
	a := startPreSend(t, p, l, 0)
	c.settle()
	if got := a.a.sent; got != 0 {
		t.Fatalf("%d bytes have left, and none was there", got)
	}
	l.s.ExtendPreSent(a.a, len(a.word)/2)
	c.settle()
	if got := a.a.sent; got < len(a.word)/2-preSendBurst || a.done() {
		t.Fatalf("%d bytes have left of half of %d", got, len(a.word))
	}
	l.s.ExtendPreSent(a.a, len(a.word))
	c.settle()
	if !a.done() {
		t.Fatal("the pre-sent value is not whole")
	}
	a.set(writeid.ID{})
	l.s.EndPreSent(a.a)
	c.settle()
	c.equal(7, p, r)
}

// Wherever the connection breaks, the callback runs once and the replica converges.
func TestPreSendAcrossDisconnects(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	const window = preSendWindow / preSendBurst // in chunks; the value fills three windows
	boundaries := []int{0, 1, 2, window, window + 1, 3*window - 1, 3 * window, 3*window + 1}
	for _, reset := range []bool{false, true} {
		for pieces := range 3*window + 2 {
			if !testenv.Soak() && !slices.Contains(boundaries, pieces) {
				continue
			}
			c, p, r, l := pair(t, 7)
			a := startPreSend(t, p, l, 1<<30)
			for range pieces {
				c.take(l, preSendBurst)
				c.deliver(l, len(l.down)-1)
				c.deliverBack(l, len(l.up))
			}
			c.disconnect(l, false)
			l.s.AbortPreSends()
			if reset {
				r.recv.mu.from[p.id].mu.Lock()
				r.recv.mu.from[p.id].forget()
				r.recv.mu.from[p.id].mu.Unlock()
			}
			if !a.done() && a.a.sent < len(a.word) {
				t.Fatalf("cut after %d chunks: the effect waits for a pre-sent value that has been given up", pieces)
			}
			c.settle()
			for _, then := range l.s.PreSendCallbacks() {
				then()
			}
			if a.callbacks != 1 {
				t.Fatalf("cut after %d chunks: told %d times", pieces, a.callbacks)
			}
			a.set(writeid.ID{})
			l.s.EndPreSent(a.a)
			c.settle()
			c.equal(7, p, r)
			for _, buf := range r.ks.buffers {
				if !buf.discarded {
					t.Fatalf("cut after %d chunks: the replica keeps a pre-sent value", pieces)
				}
			}
		}
	}
}

// An effect buffered behind an in-doubt transaction keeps its argument after the pre-sent value is discarded.
func TestPreSendBehindTransaction(t *testing.T) {
	c, p, r, l := pair(t, 7, 8)
	p.run(7, 0, writeid.ID{}, "RPUSH", "src", "x")
	tx, _ := prepareMove(p, 1)
	a := startPreSend(t, p, l, 1<<30)
	for !a.done() {
		c.settle()
	}
	a.set(writeid.ID{})
	l.s.EndPreSent(a.a)
	c.settle()
	for _, slot := range []uint16{7, 8} {
		p.appendEntry(slot, txn.Entry{Kind: txn.EntryCommit, Txn: tx})
	}
	c.settle()
	c.equal(7, p, r)
	c.equal(8, p, r)
	if len(r.recv.mu.from[p.id].mu.preSent) > 0 {
		t.Error("the replica keeps the pre-sent value")
	}
}

// A replica frees the pre-sent values of a dead sender that has lost its slots.
func TestPreSendFromDeadNode(t *testing.T) {
	for _, mapFirst := range []bool{false, true} {
		c, p, r, l := pair(t, 7)
		startPreSend(t, p, l, preSendBurst)
		c.settle()
		if len(r.ks.buffers) != 1 || r.ks.buffers[0].discarded {
			t.Fatal("the replica has not got the beginning of a pre-sent value")
		}
		c.commit(ring.SetSlots{Slots: one(7), From: p.id, Primary: r.id})
		if mapFirst {
			c.adopt(r)
		}
		conn := l.r
		c.stop(p)
		conn.Closed()
		c.adopt(r)
		if !r.ks.buffers[0].discarded {
			t.Errorf("the replica keeps the beginning of a pre-sent value; it had the map first: %v", mapFirst)
		}
	}
}

// A replica rejects inconsistent chunks, too many values, and references to missing values.
func TestMalformedPreSend(t *testing.T) {
	piece := func(id, size uint64, bytes int) []byte {
		out := appendFrame(nil, framePreSent, 0, 0, id, size)
		out[0] += byte(bytes)
		return append(out, strings.Repeat("x", bytes)...)
	}
	effect := AppendEffect(nil, 7, 0, words("SET", "k", ""), writeid.ID{}, nil)
	effect[5] |= infoPreSent
	effect[0] += preSentIDSize
	effect = append(effect, 9, 0, 0, 0, 0, 0, 0, 0)
	var many []byte
	for i := range uint64(maxPreSent + 1) {
		many = append(many, piece(i, 10, 1)...)
	}
	for name, frames := range map[string][]byte{
		"beyond its end":   append(piece(1, 10, 6), piece(1, 10, 6)...),
		"of two lengths":   append(piece(1, 10, 6), piece(1, 11, 1)...),
		"beyond all":       piece(1, MaxEffect+1, 1),
		"for no record":    appendFrame(nil, framePrepare, infoPreSent, 7, 9, 10),
		"too many":         many,
		"that is not here": effect,
	} {
		_, _, _, l := pair(t, 7)
		if _, _, err := l.r.Receive(frames, nil, 0); !errors.Is(err, ErrFrame) && !errors.Is(err, ErrOrder) {
			t.Errorf("a pre-sent value %s: %v", name, err)
		}
	}
}

// A pre-sent prepare record is short in the stream, and outlives its ID. If the transfer breaks, it is sent whole.
func TestPreSendPrepareRecord(t *testing.T) {
	for _, broken := range []bool{false, true} {
		c, p, r, l := pair(t, 7)
		p.hold(7)
		tx, data := transaction(1, 7), p.change(7, 0, "SET", "k", strings.Repeat("v", PreSendMin))
		a := l.s.PreSendRetained(7, data, func() {})
		if broken {
			c.take(l, preSendBurst)
			c.disconnect(l, false)
			l.s.AbortPreSends()
		}
		c.settle()
		before := l.s.End()
		p.appendEntry(7, txn.Entry{Kind: txn.EntryPrepare, Txn: tx, Data: data})
		if n := l.s.End() - before; n > 200 != broken {
			t.Errorf("broken = %v: the record has %d bytes", broken, n)
		}
		l.s.EndPreSent(a)
		c.settle()
		p.appendEntry(7, txn.Entry{Kind: txn.EntryCommit, Txn: tx})
		c.settle()
		c.equal(7, p, r)
	}
}

func TestEffectWithPayloadLast(t *testing.T) {
	const line = "RESTORE k 0 payload REPLACE ABSTTL"
	head, rest := AppendEffectZeroCopy(nil, 7, 2, bytes.Fields([]byte(line)), PayloadArg)
	var got []byte
	err := EachEffect(append(head, rest...), func(_ int, args [][]byte, _ writeid.ID, _ []byte) error {
		got = bytes.Join(args, []byte(" "))
		return nil
	})
	if err != nil || string(rest) != "payload" || string(got) != line {
		t.Errorf("%q, with %q sent last: %v", got, rest, err)
	}
}
