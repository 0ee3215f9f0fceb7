package clustertest

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// tlsMove is a cluster under load whose clients move from plain to TLS ports.
type tlsMove struct {
	t       *testing.T
	cluster *Cluster
	certs   *testenv.Certs
	live    []*Node
	load    *Load
	// plain and secure are the two ports of each node. They have no process, and never change under the load.
	plain, secure []*Node
	logged        []int // failovers in each live node's log before the move
}

const promotedLine = "failover: replicas promoted"

// startTLSMove starts a plain cluster, kills all but live nodes, and starts the load.
func startTLSMove(t *testing.T, nodes, live int) *tlsMove {
	t.Helper()
	c := Start(t, Options{Nodes: nodes})
	c.WaitBalanced()
	m := &tlsMove{t: t, cluster: c, certs: testenv.NewCerts(t), live: c.Nodes[:live]}
	for _, n := range c.Nodes {
		m.plain = append(m.plain, &Node{t: t, host: n.host, Port: n.Port})
		m.secure = append(m.secure, &Node{t: t, host: n.host, Port: testenv.FreePort(t), TLS: m.certs})
	}
	for _, n := range c.Nodes[live:] {
		n.Kill()
	}
	m.settle()
	m.load = StartLoad(t, LoadOptions{Clients: 6, Keys: 20, Seed: 1, Via: m.plain[:live]})
	for _, n := range m.live {
		m.logged = append(m.logged, strings.Count(n.Log(), promotedLine))
	}
	return m
}

// settle waits until another live node may stop.
func (m *tlsMove) settle() {
	m.t.Helper()
	for _, n := range m.live {
		m.cluster.WaitStatus(n, "the live nodes to have all slots", func(st *Status) bool {
			up := 0
			for _, s := range st.Nodes {
				if s.State == "up" && slices.ContainsFunc(m.live, func(n *Node) bool { return n.PID() == s.PID }) {
					up++
				} else if s.PrimarySlots > 0 {
					return false
				}
			}
			return up == len(m.live) && st.Slots.Unserved == 0 && (up < 3 || st.Slots.UnderReplicated == 0)
		})
	}
}

func (m *tlsMove) moveLoad(to []*Node) {
	m.load.SetNodes(to...)
	m.load.AwaitFlowing(m.t)
}

// useTLS makes the harness reach node i at its TLS port, and start it with port 0.
func (m *tlsMove) useTLS(i int) {
	m.cluster.Nodes[i].Port, m.cluster.Nodes[i].TLS = m.secure[i].Port, m.certs
}

// finish starts the dead nodes with only TLS and extra flags, and checks the outcome.
func (m *tlsMove) finish(extra ...string) {
	t := m.t
	for i := len(m.live); i < len(m.secure); i++ {
		m.useTLS(i)
		m.cluster.Nodes[i].Start(extra...)
	}
	m.cluster.WaitHealthy()
	m.moveLoad(m.secure)
	res := m.load.Result(m.secure...)
	if bad := res.Check(); len(bad)+len(res.Unread) > 0 {
		t.Errorf("violations %v, unread keys %v", bad, res.Unread)
	}
	for _, c := range res.Clients {
		if len(c.Errors) > 0 {
			t.Errorf("client %d: %d errors, first %s", c.Client, len(c.Errors), c.Errors[0].Text)
		}
	}
	for i, n := range m.live {
		if strings.Count(n.Log(), promotedLine) != m.logged[i] {
			t.Errorf("node %d logged a failover", i)
		}
	}
	cl := m.cluster.Nodes[0].Client()
	for i, n := range m.plain {
		for _, addr := range []string{n.Addr(), shardAddrOf(n)} {
			if nc, err := net.Dial("tcp", addr); err == nil {
				nc.Close()
				t.Errorf("%s is still open", addr)
			}
		}
		Eventually(t, readyTimeout, "the TLS shard port in CLUSTER NODES", func() bool {
			return strings.Contains(cl.ClusterNodes(t.Context()).Val(), shardAddrOf(m.secure[i])+"@")
		})
	}
}

func TestMoveToTLSByConfigSet(t *testing.T) {
	parallel(t)
	for _, live := range []int{3, 2} {
		t.Run(fmt.Sprint(live, " of 3 nodes"), func(t *testing.T) {
			if live == 3 {
				testenv.SoakOnly(t, "the case with a dead node takes the same steps")
			}
			m := startTLSMove(t, 3, live)
			set := func(n *Node, name, value string) {
				if err := n.Client().ConfigSet(t.Context(), name, value).Err(); err != nil {
					t.Fatal(err)
				}
			}
			for i, n := range m.live {
				for flag := range slices.Chunk(m.certs.Flags(), 2) {
					set(n, flag[0][2:], flag[1])
				}
				set(n, "tls-port", strconv.Itoa(m.secure[i].Port))
			}
			m.moveLoad(m.secure[:live])
			for i, n := range m.live {
				m.useTLS(i)
				set(n, "port", "0")
			}
			m.finish()
		})
	}
}

// The second round of restarts changes every node's address and bus port.
func TestMoveToTLSByRestart(t *testing.T) {
	parallel(t)
	for nodes, live := range map[int]int{3: 3, 5: 4} {
		t.Run(fmt.Sprintf("%d of %d nodes", live, nodes), func(t *testing.T) {
			if live < nodes {
				testenv.SoakOnly(t, "it takes a failover and eight restarts")
			}
			m := startTLSMove(t, nodes, live)
			for i, n := range m.live {
				m.moveLoad(slices.Concat(m.plain[:i], m.plain[i+1:live]))
				n.Stop()
				n.Start(append(m.certs.Flags(), "--tls-port", strconv.Itoa(m.secure[i].Port))...)
				m.settle()
			}
			for i, n := range m.live {
				m.moveLoad(slices.Concat(m.secure[:i], m.secure[i+1:live]))
				n.Stop()
				m.useTLS(i)
				n.Start()
				m.settle()
			}
			m.finish("--join", m.secure[0].Addr()) // the dead node knows no current address
		})
	}
}
