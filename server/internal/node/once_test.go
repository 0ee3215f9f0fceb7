package node

import (
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
)

// origin plays a node whose writes have ids.
type testOrigin struct {
	*peerLink
	conn uint16
	next uint32
}

// call sends a request with an id, and answers the reply.
func (o *testOrigin) call(number, low uint64, flags uint8, line string) string {
	o.tb.Helper()
	o.next++
	o.numbered(bus.Header{ID: o.next, Hops: 1, Epoch: 1, Conn: o.conn, Flags: flags}, writeid.ID{Origin: 7, Number: number, Low: low}, cmd(line))
	id, reply := o.answered()
	if id != o.next {
		o.tb.Errorf("reply %d to request %d", id, o.next)
	}
	return reply
}

// numbered sends a request with an id.
func (p *peerLink) numbered(h bus.Header, id writeid.ID, raw string) {
	p.tb.Helper()
	h.Flags |= bus.FlagNumbered
	p.ask(h, string(id.Append(nil))+raw)
}

// TestAppliedOnce plays a node that sends its writes again.
func TestAppliedOnce(t *testing.T) {
	nodes := startSome(t, 2, 1, 1, testSettings)
	nd := nodes[0]
	o := &testOrigin{peerLink: nodes[1].dialAs(t, nd), conn: 1}
	a, b, c := keyOn(0, 2, "a"), keyOn(0, 2, "b"), keyOn(0, 2, "c")
	want := func(got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	want(o.call(1, 1, 0, "INCR "+a), ":1\r\n")
	want(o.call(1, 1, bus.FlagRepeat, "INCR "+a), ":1\r\n")
	want(o.call(2, 1, 0, "INCR "+a), ":2\r\n")
	want(o.call(3, 1, bus.FlagRepeat, "INCR "+a), ":3\r\n") // it had not come before
	want(o.call(3, 1, bus.FlagRepeat, "INCR "+a), ":3\r\n")
	want(o.call(1, 1, bus.FlagRepeat, "INCR "+a), ":1\r\n")

	// What has changed nothing is not done again either: the same client may have written since.
	want(o.call(4, 1, 0, "DEL "+c), ":0\r\n")
	want(o.call(14, 1, 0, "SET "+c+" v"), "+OK\r\n")
	want(o.call(4, 1, bus.FlagRepeat, "DEL "+c), ":0\r\n")
	want(o.call(14, 1, bus.FlagRepeat, "SET "+c+" v"), "+OK\r\n")
	want(o.call(6, 1, 0, "GET "+c), "$1\r\nv\r\n")
	want(o.call(15, 1, 0, "DEL "+c), ":1\r\n")

	// Several slots: the one that it was done in, as a replica knows it that has lost its primary in between, is left out.
	nd.copies.Remember(writeid.ID{Origin: 7, Number: 5, Low: 1}, slotOf(b), []byte("+OK\r\n"))
	want(o.call(5, 1, bus.FlagRepeat, "MSET "+b+" 1 "+c+" 2"), "+OK\r\n")
	want(o.call(6, 1, 0, "GET "+b), "$-1\r\n")
	want(o.call(6, 1, 0, "GET "+c), "$1\r\n2\r\n")
	want(o.call(5, 1, bus.FlagRepeat, "MSET "+b+" 3 "+c+" 3"), "+OK\r\n")
	want(o.call(6, 1, 0, "GET "+c), "$1\r\n2\r\n")

	// Sums are known for each slot.
	want(o.call(7, 1, 0, "DEL "+a+" "+b+" "+c), ":2\r\n")
	want(o.call(7, 1, bus.FlagRepeat, "DEL "+a+" "+b+" "+c), ":2\r\n")
	nd.copies.Remember(writeid.ID{Origin: 7, Number: 8, Low: 1}, slotOf(a), []byte(":1\r\n"))
	want(o.call(9, 1, 0, "MSET "+a+" 1 "+b+" 1"), "+OK\r\n")
	want(o.call(8, 1, bus.FlagRepeat, "DEL "+a+" "+b), ":2\r\n")
	want(o.call(10, 1, 0, "EXISTS "+a+" "+b), ":1\r\n")

	// A reply that was too long to be kept.
	nd.copies.Remember(writeid.ID{Origin: 7, Number: 11, Low: 1}, slotOf(a), nil)
	want(o.call(11, 1, bus.FlagRepeat, "INCR "+a), "-"+replicator.ErrLostReply+"\r\n")

	// Answered long ago: only an old copy of it can still come.
	want(o.call(12, 12, 0, "INCR "+a), ":2\r\n")
	want(o.call(3, 3, bus.FlagRepeat, "INCR "+a), "-"+replicator.ErrOldCopy+"\r\n")

	// Served after it had waited, and asked again.
	w := nd.client(t)
	o.next++
	o.numbered(bus.Header{ID: o.next, Hops: 1, Epoch: 1, Conn: 1}, writeid.ID{Origin: 9, Number: 1, Low: 1}, cmd("TAKE "+c+" 0"))
	waitWaiters(t, nd, 1)
	w.want("SET "+c+" served", "+OK|")
	_, first := o.answered()
	o.next++
	o.numbered(bus.Header{ID: o.next, Hops: 1, Epoch: 1, Conn: 1, Flags: bus.FlagRepeat}, writeid.ID{Origin: 9, Number: 1, Low: 1}, cmd("TAKE "+c+" 0"))
	_, second := o.answered()
	want(second, first)
	w.want("SET "+c+" kept", "+OK|")
	w.want("GET "+c, "$4|kept|")

	// A newer connection: what is still read from the old one was sent again.
	newer := &testOrigin{peerLink: nodes[1].dialAs(t, nd), conn: 2}
	want(newer.call(20, 20, 0, "INCR "+a), ":3\r\n")
	o.next++
	o.numbered(bus.Header{ID: o.next, Hops: 1, Epoch: 1, Conn: 1}, writeid.ID{Origin: 7, Number: 21, Low: 20}, cmd("INCR "+a))
	if _, _, err := o.tryRequest(); err == nil {
		t.Error("an old connection was answered")
	}
	older := nodes[1].dialAs(t, nd)
	older.numbered(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, writeid.ID{Origin: 7, Number: 22, Low: 20}, cmd("INCR "+a))
	if _, _, err := older.tryRequest(); err == nil {
		t.Error("a connection older than one that was there before was answered")
	}
	want(newer.call(23, 20, 0, "GET "+a), "$1\r\n3\r\n")
}

// TestRepeatIsCutAnew: the slots of a DEL whose owner has failed have two heirs, of which one is the client's own node. What was done in some slots there counts for each,
// and the others are done.
func TestRepeatIsCutAnew(t *testing.T) {
	var links [3]<-chan *peerLink
	nodes := startSomeWith(t, 3, 1, 1, testSettings, func(nodes []*testNode) { links[1], links[2] = nodes[1].play(t), nodes[2].play(t) })
	nd := nodes[0]
	owner, heir := awaitLink(t, nd, links[1], nodes[1]), awaitLink(t, nd, links[2], nodes[2])
	a, b, left, far := keyOn(0, 3, "a"), keyOn(0, 3, "b"), keyOn(0, 3, "left"), keyOn(1, 3, "far")
	here := []string{a, b, left}
	c := nd.client(t)
	c.want("SET "+left+" v", "+OK|")
	change(nodes, func(m *ring.Map) {
		for _, key := range here {
			giveCopy(m, slotOf(key), 1, 0)
		}
	})
	line := "DEL " + a + " " + b + " " + left + " " + far
	c.send(cmd(line))
	owner.expect(line)
	for _, key := range []string{a, b} { // whose effects have come
		nd.copies.Remember(owner.id, slotOf(key), []byte(":1\r\n"))
	}
	change(nodes, func(m *ring.Map) {
		for _, key := range here {
			m.Slots[slotOf(key)] = ring.Slot{Epoch: m.Epoch, Next: ring.None}
		}
		m.Slots[slotOf(far)].Primary, m.Slots[slotOf(far)].Epoch = 2, m.Epoch
	})
	owner.nc.Close()
	heir.answer(heir.expect("DEL "+far).ID, ":1\r\n")
	c.wantReply(":4|")
	c.want("EXISTS "+left, ":0|")

	// A node that cuts another's request knows for each slot as well what it has done: the next time they may have two owners.
	c.want("MSET "+a+" v "+b+" v", "+OK|")
	o := &testOrigin{peerLink: nodes[1].dialAs(t, nd), conn: 1, next: 1}
	o.numbered(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, writeid.ID{Origin: 7, Number: 1, Low: 1}, cmd("DEL "+a+" "+b+" "+far))
	heir.answer(heir.expect("DEL "+far).ID, ":0\r\n")
	if _, reply := o.answered(); reply != ":2\r\n" {
		t.Errorf("the first time: %q", reply)
	}
	for _, key := range []string{a, b} {
		if reply := o.call(1, 1, bus.FlagRepeat, "DEL "+key); reply != ":1\r\n" {
			t.Errorf("%s again: %q", key, reply)
		}
	}
}

// TestPartAppliedOnce: a cluster-wide write that comes again is done in those slots only in which it was not.
func TestPartAppliedOnce(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	nd := nodes[0]
	peer := nodes[1].dialAs(t, nd)
	c := nd.client(t)
	a, b := keyOn(0, 2, "a"), keyOn(0, 2, "b")
	last := uint32(0)
	call := func(number uint64, flags uint8, line string) {
		t.Helper()
		last++
		h := bus.Header{ID: last, Hops: 1, Epoch: 1, Conn: 1, Flags: flags | bus.FlagPart | bus.FlagSlots}
		peer.numbered(h, writeid.ID{Origin: 7, Number: number, Low: 1}, string(slotsOn(0, 2).Append(nil))+cmd(line))
		if _, reply := peer.answered(); reply != "+OK\r\n" {
			t.Errorf("%s: %q", line, reply)
		}
	}
	set := func(key, value string) {
		t.Helper()
		c.want("SET "+key+" "+value, "+OK|")
	}
	set(a, "1")
	set(b, "1")
	call(1, 0, "SWAPDB 0 1")
	c.want("DBSIZE", ":0|")
	call(1, bus.FlagRepeat, "SWAPDB 0 1")
	c.want("DBSIZE", ":0|")
	call(2, 0, "SWAPDB 0 1")
	c.want("DBSIZE", ":2|")

	// What has been written since stays, in another slot than the replica had it done in that is primary now.
	call(3, 0, "FLUSHALL")
	set(a, "2")
	call(3, bus.FlagRepeat, "FLUSHALL")
	c.want("GET "+a, "$1|2|")
	set(b, "2")
	nd.copies.Remember(writeid.ID{Origin: 7, Number: 4, Low: 1}, slotOf(a), []byte("+OK\r\n"))
	call(4, bus.FlagRepeat, "FLUSHDB")
	c.want("GET "+a, "$1|2|")
	c.want("EXISTS "+b, ":0|")

	// Answered long ago, or read from a connection that has been replaced: only old copies, of which no slot is to be emptied again.
	set(b, "3")
	nd.copies.Remember(writeid.ID{Origin: 7, Number: 9, Low: 9}, slotOf(a), []byte("+OK\r\n"))
	call(5, bus.FlagRepeat, "FLUSHALL")
	c.want("GET "+b, "$1|3|")
	call(10, bus.FlagRepeat, "FLUSHDB")
	c.want("EXISTS "+b, ":0|")
	set(b, "4")
	by := &replicator.Caller{Replaced: func() {}}
	nd.copies.Joined(by, 8, 1)
	nd.copies.Joined(&replicator.Caller{}, 8, 2)
	stale := nd.copies.Once(by)
	ctx := command.Ctx{KS: nd.opt.Keyspace, Request: command.RequestID{ID: writeid.ID{Origin: 7, Number: 11, Low: 9}, Repeat: true}}
	stale.BeginPart(&ctx)
	if !stale.BeforeSlot(&ctx, slotOf(b)) {
		t.Error("a copy on a connection that has been replaced is run")
	}
}

// TestPartTooOldToRemember: a swap comes again when so much has been done since that its slots are not known any more. Done twice, it would be undone.
func TestPartTooOldToRemember(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	nd := nodes[0]
	peer, c := nodes[1].dialAs(t, nd), nd.client(t)
	c.want("SET "+keyOn(0, 2, "a")+" 1", "+OK|")
	swap := func(id uint32, number uint64, flags uint8, want string) {
		t.Helper()
		h := bus.Header{ID: id, Hops: 1, Epoch: 1, Conn: 1, Flags: flags | bus.FlagPart | bus.FlagSlots}
		peer.numbered(h, writeid.ID{Origin: 7, Number: number, Low: 1}, string(slotsOn(0, 2).Append(nil))+cmd("SWAPDB 0 1"))
		if _, reply := peer.answered(); reply != want+"\r\n" {
			t.Errorf("request %d is answered %q", id, reply)
		}
	}
	swap(1, 1, 0, "+OK")
	for slot := range uint32(1 << 18) {
		nd.copies.Remember(writeid.ID{Origin: 7, Number: 2, Low: 1}, uint16(slot%ring.Slots), []byte("+OK\r\n"))
	}
	swap(2, 1, bus.FlagRepeat, "-"+request.ErrLostWrite)
	c.want("DBSIZE", ":0|")
	swap(3, 3, bus.FlagRepeat, "+OK") // it had not come before
	c.want("DBSIZE", ":1|")
}
