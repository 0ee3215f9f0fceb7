package transactions

import (
	"net"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/nodetest"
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
	nodetest.InVirtualTime(t, func(t *testing.T) {
		const timeout = control.DefaultNodeTimeout
		settings := nodetest.DefaultSettings()
		settings.Hold = 5 * timeout
		nodes := nodetest.StartWith(t, 2, 2, 1, settings, func(nodes []*nodetest.Node) {
			for _, nd := range nodes {
				nd.Replicate, nd.NodeTimeout = true, timeout
			}
		})
		stall := make(chan struct{}, 1)
		cut := &cutter{allowed: -1}
		nodes[1].Bus.Handle(bus.KindReplication, func(nc net.Conn, from bus.Peer) { nodes[1].AcceptStream(cut.serve(t, deaf{nc, stall}), from) })
		t.Cleanup(func() {
			nodes[0].Close()
			cut.open.Wait()
		})
		a, b := nodetest.SlotOf("{a}"), nodetest.SlotOf("{b}")
		nodetest.ChangeMap(nodes, func(m *ring.Map) { nodetest.SetReplica(m, a, 0, 1); nodetest.SetReplica(m, b, 0, 1) })
		silent := func() bool {
			for _, state := range nodes[0].Replicator.Feeds() {
				return state.Behind
			}
			return false
		}
		well := func() bool {
			return !silent() && nodes[0].ReplicaIsLive(nodes[1], a) && nodes[0].ReplicaIsLive(nodes[1], b)
		}
		nodetest.WaitFor(t, "the copies to be equal", well)
		writer, reader := nodes[0].Client(t), nodes[0].Client(t)
		for range 4 {
			writer.Want("SET {a}k v", "+OK|")
			stall <- struct{}{}
			nodetest.WaitFor(t, "the replica to be silent", silent)
			<-stall
			nodetest.WaitFor(t, "the replica to be back", well)
		}
		writer.Want("SET {a}k v", "+OK|")
		stall <- struct{}{}
		defer func() { <-stall }()
		writer.Send(nodetest.Cmd("RENAME {a}k {b}k"))
		nodetest.WaitFor(t, "the slots to be taken", nodes[0].Keyspace.AnyTaken)
		reader.Send(nodetest.Cmd("GET {b}k"))
		nodetest.WaitFor(t, "the replica to be silent", silent)
		nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[a].InSync, m.Slots[b].InSync = 0, 0 }) // as the leader does
		var report control.Report
		nodes[0].Replicator.Report(&report)
		nodes[0].Heard(report)
		writer.WantReply("+OK|")
		reader.WantReply("$1|v|")
	})
}
