package routing

import (
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
)

// TestAppliedOnce checks deduplication with a fake node that resends its writes.
func TestAppliedOnce(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings())
	nd := nodes[0]
	o := &nodetest.WriteOrigin{PeerConn: nodes[1].DialPeer(t, nd), ConnID: 1}
	a, b, c := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(0, 2, "b"), nodetest.KeyOn(0, 2, "c")
	want := func(got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	want(o.Call(1, 1, 0, "INCR "+a), ":1\r\n")
	want(o.Call(1, 1, bus.FlagRetry, "INCR "+a), ":1\r\n")
	want(o.Call(2, 1, 0, "INCR "+a), ":2\r\n")
	want(o.Call(3, 1, bus.FlagRetry, "INCR "+a), ":3\r\n") // the original never arrived
	want(o.Call(3, 1, bus.FlagRetry, "INCR "+a), ":3\r\n")
	want(o.Call(1, 1, bus.FlagRetry, "INCR "+a), ":1\r\n")

	// A no-op write is not repeated either, since the same client may have written since.
	want(o.Call(4, 1, 0, "DEL "+c), ":0\r\n")
	want(o.Call(14, 1, 0, "SET "+c+" v"), "+OK\r\n")
	want(o.Call(4, 1, bus.FlagRetry, "DEL "+c), ":0\r\n")
	want(o.Call(14, 1, bus.FlagRetry, "SET "+c+" v"), "+OK\r\n")
	want(o.Call(6, 1, 0, "GET "+c), "$1\r\nv\r\n")
	want(o.Call(15, 1, 0, "DEL "+c), ":1\r\n")

	// A multi-slot retry skips the slots already applied, as on a replica that was promoted halfway.
	nd.Replicator.RecordReply(writeid.ID{Origin: 7, Number: 5, Low: 1}, nodetest.SlotOf(b), []byte("+OK\r\n"))
	want(o.Call(5, 1, bus.FlagRetry, "MSET "+b+" 1 "+c+" 2"), "+OK\r\n")
	want(o.Call(6, 1, 0, "GET "+b), "$-1\r\n")
	want(o.Call(6, 1, 0, "GET "+c), "$1\r\n2\r\n")
	want(o.Call(5, 1, bus.FlagRetry, "MSET "+b+" 3 "+c+" 3"), "+OK\r\n")
	want(o.Call(6, 1, 0, "GET "+c), "$1\r\n2\r\n")

	// Counts are remembered per slot.
	want(o.Call(7, 1, 0, "DEL "+a+" "+b+" "+c), ":2\r\n")
	want(o.Call(7, 1, bus.FlagRetry, "DEL "+a+" "+b+" "+c), ":2\r\n")
	nd.Replicator.RecordReply(writeid.ID{Origin: 7, Number: 8, Low: 1}, nodetest.SlotOf(a), []byte(":1\r\n"))
	want(o.Call(9, 1, 0, "MSET "+a+" 1 "+b+" 1"), "+OK\r\n")
	want(o.Call(8, 1, bus.FlagRetry, "DEL "+a+" "+b), ":2\r\n")
	want(o.Call(10, 1, 0, "EXISTS "+a+" "+b), ":1\r\n")

	// A reply that was too long to be kept.
	nd.Replicator.RecordReply(writeid.ID{Origin: 7, Number: 11, Low: 1}, nodetest.SlotOf(a), nil)
	want(o.Call(11, 1, bus.FlagRetry, "INCR "+a), "-"+replicator.ErrLostReply+"\r\n")

	// An ID below the low watermark can only be a stale duplicate.
	want(o.Call(12, 12, 0, "INCR "+a), ":2\r\n")
	want(o.Call(3, 3, bus.FlagRetry, "INCR "+a), "-"+replicator.ErrStaleDuplicate+"\r\n")

	// A blocking command is retried after it was served.
	w := nd.Client(t)
	o.NextID++
	o.SendWithID(bus.Header{ID: o.NextID, Hops: 1, Epoch: 1, Conn: 1}, writeid.ID{Origin: 9, Number: 1, Low: 1}, nodetest.Cmd("TAKE "+c+" 0"))
	nodetest.WaitForWaiters(t, nd, 1)
	w.Want("SET "+c+" served", "+OK|")
	_, first := o.ReadReply()
	o.NextID++
	o.SendWithID(bus.Header{ID: o.NextID, Hops: 1, Epoch: 1, Conn: 1, Flags: bus.FlagRetry}, writeid.ID{Origin: 9, Number: 1, Low: 1}, nodetest.Cmd("TAKE "+c+" 0"))
	_, second := o.ReadReply()
	want(second, first)
	w.Want("SET "+c+" kept", "+OK|")
	w.Want("GET "+c, "$4|kept|")

	// Once a newer connection exists, requests on the old one are stale.
	newer := &nodetest.WriteOrigin{PeerConn: nodes[1].DialPeer(t, nd), ConnID: 2}
	want(newer.Call(20, 20, 0, "INCR "+a), ":3\r\n")
	o.NextID++
	o.SendWithID(bus.Header{ID: o.NextID, Hops: 1, Epoch: 1, Conn: 1}, writeid.ID{Origin: 7, Number: 21, Low: 20}, nodetest.Cmd("INCR "+a))
	if _, _, err := o.TryReadRequest(); err == nil {
		t.Error("an old connection was answered")
	}
	older := nodes[1].DialPeer(t, nd)
	older.SendWithID(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, writeid.ID{Origin: 7, Number: 22, Low: 20}, nodetest.Cmd("INCR "+a))
	if _, _, err := older.TryReadRequest(); err == nil {
		t.Error("a connection older than one that was there before was answered")
	}
	want(newer.Call(23, 20, 0, "GET "+a), "$1\r\n3\r\n")
}

// TestRetryIsSplitAgain fails a DEL's slots over to two nodes, one of them the client's. Slots that were already
// applied must count with their remembered results, and the rest must run.
func TestRetryIsSplitAgain(t *testing.T) {
	var links [3]<-chan *nodetest.PeerConn
	nodes := nodetest.StartWith(t, 3, 1, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) { links[1], links[2] = nodes[1].FakePeer(t), nodes[2].FakePeer(t) })
	nd := nodes[0]
	primary, successor := nodetest.AwaitPeer(t, nd, links[1], nodes[1]), nodetest.AwaitPeer(t, nd, links[2], nodes[2])
	a, b, left, far := nodetest.KeyOn(0, 3, "a"), nodetest.KeyOn(0, 3, "b"), nodetest.KeyOn(0, 3, "left"), nodetest.KeyOn(1, 3, "far")
	here := []string{a, b, left}
	c := nd.Client(t)
	c.Want("SET "+left+" v", "+OK|")
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		for _, key := range here {
			nodetest.SetReplica(m, nodetest.SlotOf(key), 1, 0)
		}
	})
	line := "DEL " + a + " " + b + " " + left + " " + far
	c.Send(nodetest.Cmd(line))
	primary.Expect(line)
	for _, key := range []string{a, b} { // the effects on these keys were replicated
		nd.Replicator.RecordReply(primary.LastID, nodetest.SlotOf(key), []byte(":1\r\n"))
	}
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		for _, key := range here {
			m.Slots[nodetest.SlotOf(key)] = ring.Slot{Epoch: m.Epoch, Next: ring.None}
		}
		m.Slots[nodetest.SlotOf(far)].Primary, m.Slots[nodetest.SlotOf(far)].Epoch = 2, m.Epoch
	})
	primary.Conn.Close()
	successor.SendReply(successor.Expect("DEL "+far).ID, ":1\r\n")
	c.WantReply(":4|")
	c.Want("EXISTS "+left, ":0|")

	// A node that splits a forwarded request also remembers results per slot, since a retry may split differently.
	c.Want("MSET "+a+" v "+b+" v", "+OK|")
	o := &nodetest.WriteOrigin{PeerConn: nodes[1].DialPeer(t, nd), ConnID: 1, NextID: 1}
	o.SendWithID(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, writeid.ID{Origin: 7, Number: 1, Low: 1}, nodetest.Cmd("DEL "+a+" "+b+" "+far))
	successor.SendReply(successor.Expect("DEL "+far).ID, ":0\r\n")
	if _, reply := o.ReadReply(); reply != ":2\r\n" {
		t.Errorf("the first time: %q", reply)
	}
	for _, key := range []string{a, b} {
		if reply := o.Call(1, 1, bus.FlagRetry, "DEL "+key); reply != ":1\r\n" {
			t.Errorf("%s again: %q", key, reply)
		}
	}
}

// TestPartAppliedOnce checks that a retried cluster-wide write runs only on the slots where it has not been applied.
func TestPartAppliedOnce(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	nd := nodes[0]
	peer := nodes[1].DialPeer(t, nd)
	c := nd.Client(t)
	a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(0, 2, "b")
	last := uint32(0)
	call := func(number uint64, flags uint8, line string) {
		t.Helper()
		last++
		h := bus.Header{ID: last, Hops: 1, Epoch: 1, Conn: 1, Flags: flags | bus.FlagPart | bus.FlagSlots}
		peer.SendWithID(h, writeid.ID{Origin: 7, Number: number, Low: 1}, string(nodetest.SlotsOn(0, 2).Append(nil))+nodetest.Cmd(line))
		if _, reply := peer.ReadReply(); reply != "+OK\r\n" {
			t.Errorf("%s: %q", line, reply)
		}
	}
	set := func(key, value string) {
		t.Helper()
		c.Want("SET "+key+" "+value, "+OK|")
	}
	set(a, "1")
	set(b, "1")
	call(1, 0, "SWAPDB 0 1")
	c.Want("DBSIZE", ":0|")
	call(1, bus.FlagRetry, "SWAPDB 0 1")
	c.Want("DBSIZE", ":0|")
	call(2, 0, "SWAPDB 0 1")
	c.Want("DBSIZE", ":2|")

	// A retried flush spares later writes in the slots that it has already flushed.
	call(3, 0, "FLUSHALL")
	set(a, "2")
	call(3, bus.FlagRetry, "FLUSHALL")
	c.Want("GET "+a, "$1|2|")
	set(b, "2")
	nd.Replicator.RecordReply(writeid.ID{Origin: 7, Number: 4, Low: 1}, nodetest.SlotOf(a), []byte("+OK\r\n"))
	call(4, bus.FlagRetry, "FLUSHDB")
	c.Want("GET "+a, "$1|2|")
	c.Want("EXISTS "+b, ":0|")

	// Stale duplicates, below the low watermark or from a replaced connection, flush nothing.
	set(b, "3")
	nd.Replicator.RecordReply(writeid.ID{Origin: 7, Number: 9, Low: 9}, nodetest.SlotOf(a), []byte("+OK\r\n"))
	call(5, bus.FlagRetry, "FLUSHALL")
	c.Want("GET "+b, "$1|3|")
	call(10, bus.FlagRetry, "FLUSHDB")
	c.Want("EXISTS "+b, ":0|")
	set(b, "4")
	by := &replicator.PeerConn{Replaced: func() {}}
	nd.Replicator.RegisterConn(by, 8, 1)
	nd.Replicator.RegisterConn(&replicator.PeerConn{}, 8, 2)
	stale := nd.Replicator.NewDedup(by)
	ctx := command.Ctx{Env: command.Env{KS: nd.Options.Keyspace}, Call: command.Call{Request: command.RequestID{ID: writeid.ID{Origin: 7, Number: 11, Low: 9}, Retry: true}}}
	stale.BeginPart(&ctx)
	if !stale.BeforeSlot(&ctx, nodetest.SlotOf(b)) {
		t.Error("a copy on a connection that has been replaced is run")
	}
}

// TestPartTooOldToDeduplicate retries a SWAPDB whose deduplication records were evicted. Running it twice would undo
// it.
func TestPartTooOldToDeduplicate(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	nd := nodes[0]
	peer, c := nodes[1].DialPeer(t, nd), nd.Client(t)
	c.Want("SET "+nodetest.KeyOn(0, 2, "a")+" 1", "+OK|")
	swap := func(id uint32, number uint64, flags uint8, want string) {
		t.Helper()
		h := bus.Header{ID: id, Hops: 1, Epoch: 1, Conn: 1, Flags: flags | bus.FlagPart | bus.FlagSlots}
		peer.SendWithID(h, writeid.ID{Origin: 7, Number: number, Low: 1}, string(nodetest.SlotsOn(0, 2).Append(nil))+nodetest.Cmd("SWAPDB 0 1"))
		if _, reply := peer.ReadReply(); reply != want+"\r\n" {
			t.Errorf("request %d is answered %q", id, reply)
		}
	}
	swap(1, 1, 0, "+OK")
	for slot := range uint32(1 << 18) {
		nd.Replicator.RecordReply(writeid.ID{Origin: 7, Number: 2, Low: 1}, uint16(slot%ring.Slots), []byte("+OK\r\n"))
	}
	swap(2, 1, bus.FlagRetry, "-"+request.ErrLostWrite)
	c.Want("DBSIZE", ":0|")
	swap(3, 3, bus.FlagRetry, "+OK") // the original never arrived
	c.Want("DBSIZE", ":1|")
}
