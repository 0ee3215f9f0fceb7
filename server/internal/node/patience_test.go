package node

import (
	"net"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// deaf is a connection from which nothing is read while its channel, of capacity 1, is full.
type deaf struct {
	net.Conn
	stall chan struct{}
}

func (d deaf) Read(p []byte) (int, error) {
	n, err := d.Conn.Read(p)
	d.stall <- struct{}{}
	<-d.stall
	return n, err
}

// TestVirtualPatienceEndsBeforeHold: however often a replica has been silent, clients wait for it and get no error. --hold is five node timeouts, as by default.
func TestVirtualPatienceEndsBeforeHold(t *testing.T) {
	virtually(t, func(t *testing.T) {
		const timeout = control.DefaultNodeTimeout
		settings := testSettings
		settings.Hold = 5 * timeout
		nodes := startSomeWith(t, 2, 2, 1, settings, func(nodes []*testNode) {
			for _, nd := range nodes {
				nd.copying, nd.timeout = true, timeout
			}
		})
		stall := make(chan struct{}, 1)
		cut := &cutter{allowed: -1}
		nodes[1].bus.Handle(bus.KindReplication, func(nc net.Conn, from bus.Peer) { nodes[1].AcceptStream(cut.serve(t, deaf{nc, stall}), from) })
		t.Cleanup(func() {
			nodes[0].Close()
			cut.open.Wait()
		})
		a, b := slotOf("{a}"), slotOf("{b}")
		change(nodes, func(m *ring.Map) { giveCopy(m, a, 0, 1); giveCopy(m, b, 0, 1) })
		silent := func() bool {
			for _, state := range nodes[0].copies.Feeds() {
				return state.Behind
			}
			return false
		}
		well := func() bool { return !silent() && nodes[0].copyIsLive(nodes[1], a) && nodes[0].copyIsLive(nodes[1], b) }
		waitFor(t, "the copies to be equal", well)
		writer, reader := nodes[0].client(t), nodes[0].client(t)
		for range 4 {
			writer.want("SET {a}k v", "+OK|")
			stall <- struct{}{}
			waitFor(t, "the replica to be silent", silent)
			<-stall
			waitFor(t, "the replica to be back", well)
		}
		writer.want("SET {a}k v", "+OK|")
		stall <- struct{}{}
		defer func() { <-stall }()
		writer.send(cmd("RENAME {a}k {b}k"))
		waitFor(t, "the slots to be taken", nodes[0].ks.AnyTaken)
		reader.send(cmd("GET {b}k"))
		waitFor(t, "the replica to be silent", silent)
		change(nodes, func(m *ring.Map) { m.Slots[a].InSync, m.Slots[b].InSync = 0, 0 }) // as the leader does
		var report control.Report
		nodes[0].copies.Report(&report)
		nodes[0].Heard(report)
		writer.wantReply("+OK|")
		reader.wantReply("$1|v|")
	})
}
