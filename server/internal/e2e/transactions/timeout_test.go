package transactions

import (
	"net"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// stallConn is a connection whose reads block while its channel, of capacity 1, is full.
type stallConn struct {
	net.Conn
	stall chan struct{}
}

func (d stallConn) Read(p []byte) (int, error) {
	n, err := d.Conn.Read(p)
	d.stall <- struct{}{}
	<-d.stall
	return n, err
}

// TestVirtualReplicaTimeoutStaysBelowHold stalls a replica repeatedly. It must still time out before --hold, five node
// timeouts by default, so that clients get no error.
func TestVirtualReplicaTimeoutStaysBelowHold(t *testing.T) {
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
		cut := &streamProxy{allowed: -1}
		nodes[1].Bus.Handle(bus.KindReplication, func(nc net.Conn, from bus.Peer) { nodes[1].AcceptStream(cut.serve(t, stallConn{nc, stall}), from) })
		t.Cleanup(func() {
			nodes[0].Close()
			cut.open.Wait()
		})
		a, b := nodetest.SlotOf("{a}"), nodetest.SlotOf("{b}")
		nodetest.ChangeMap(nodes, func(m *ring.Map) { nodetest.SetReplica(m, a, 0, 1); nodetest.SetReplica(m, b, 0, 1) })
		silent := func() bool {
			for _, state := range nodes[0].Replicator.OutStreams() {
				return state.Behind
			}
			return false
		}
		well := func() bool {
			return !silent() && nodes[0].ReplicaIsLive(nodes[1], a) && nodes[0].ReplicaIsLive(nodes[1], b)
		}
		nodetest.WaitFor(t, "the replicas to sync", well)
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
		nodetest.WaitFor(t, "the slots to be locked", nodes[0].Keyspace.AnyTxnLocked)
		reader.Send(nodetest.Cmd("GET {b}k"))
		nodetest.WaitFor(t, "the replica to be silent", silent)
		// as the leader does
		nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[a].InSync, m.Slots[b].InSync = 0, 0 })
		var report control.Report
		nodes[0].Replicator.Report(&report)
		nodes[0].ReportAcked(report)
		writer.WantReply("+OK|")
		reader.WantReply("$1|v|")
	})
}
