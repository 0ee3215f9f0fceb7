package command

import (
	"slices"
	"strings"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// waitingNode simulates a node on which each client has its own event loop.
type waitingNode struct {
	*cluster
	limit   WaitLimits
	waiters *Waiters
	server  *Ctx // serves blocked commands
	served  []*Waiter
	clients map[int]*waitingClient
}

type waitingClient struct {
	ctx     Ctx
	replies []string
	waiter  *Waiter // set while the client is blocked
}

func newWaitingNode(limit WaitLimits) *waitingNode {
	cl := newCluster(1)
	n := &waitingNode{cluster: cl, clients: make(map[int]*waitingClient), limit: limit}
	n.useKeyspace(cl.nodes[0].KS)
	return n
}

func (n *waitingNode) useKeyspace(ks *store.Keyspace) {
	n.nodes[0].KS = ks
	n.waiters = NewWaiters(ks, n.limit)
	n.server = n.ctx()
}

func (n *waitingNode) ctx() *Ctx {
	return &Ctx{
		Env: Env{
			KS: n.nodes[0].KS, SlotOf: testSlot, Table: testTable, Owned: func(uint16) bool { return true }, Waiters: n.waiters,
			DeliverWaiter: func(w *Waiter) { n.served = append(n.served, w) },
		},
		Call: Call{Now: testNow},
	}
}

func (n *waitingNode) client(i int) *waitingClient {
	if n.clients[i] == nil {
		n.clients[i] = &waitingClient{ctx: *n.ctx()}
	}
	return n.clients[i]
}

// do runs a client's command, serves the waiters that it wakes, and reports whether the client blocked.
func (n *waitingNode) do(client int, line string) (waits bool) {
	cl := n.client(client)
	n.run(cl, line)
	n.serve(&cl.ctx)
	return cl.waiter != nil
}

// run is do without serving waiters.
func (n *waitingNode) run(cl *waitingClient, line string) {
	c := &cl.ctx
	c.Args = nil
	for _, w := range strings.Fields(line) {
		c.Args = append(c.Args, []byte(w))
	}
	c.Out, c.Proto = resp.Writer{Proto: n.proto}, uint8(n.proto)
	row := testTable.Lookup(c.Args)
	if pos, _ := row.KeyPositions(c.Args, nil); len(pos) > 0 {
		c.Slot = testSlot(c.Args[pos[0]])
	}
	c.Execute(row)
	if w := c.TakeWaiter(); w != nil {
		w.LoopData = cl
		cl.waiter = w
		return
	}
	cl.replies = append(cl.replies, string(c.Out.B))
}

// serve serves the queues in c.Ready.
func (n *waitingNode) serve(c *Ctx) {
	ready := c.Ready
	c.Ready = nil
	for len(ready) > 0 {
		n.server.Serve(ready[0])
		ready = append(ready[1:], n.server.Ready...)
		n.server.Ready = nil
	}
	for _, w := range n.served {
		cl := w.LoopData.(*waitingClient)
		cl.waiter = nil
		cl.replies = append(cl.replies, string(w.Reply))
	}
	n.served = nil
}

// take returns and clears the client's replies.
func (cl *waitingClient) take() string {
	s := strings.ReplaceAll(strings.Join(cl.replies, ""), "\r\n", "|")
	cl.replies = nil
	return s
}

// blocking returns a random blocking command. In a workload it never blocks, since no other client could wake it.
func (w *workload) blocking(key string) []any {
	number := w.rnd.IntN(8)
	t := store.TypeList
	if number >= 5 {
		t = store.TypeZset
	}
	var exists []string
	for p, h := range w.state {
		if p.DB == w.cl.db && h.Type == t {
			exists = append(exists, p.Key)
		}
	}
	if len(exists) > 0 {
		slices.Sort(exists)
		key = exists[w.rnd.IntN(len(exists))]
	}
	near := key // a key on the same primary
	side := func() string { return []string{"LEFT", "RIGHT"}[w.rnd.IntN(2)] }
	switch number {
	case 0:
		return []any{"BLPOP", key, 1}
	case 1:
		return []any{"BRPOP", key, near, "0.5"}
	case 2:
		return []any{"BLMOVE", key, near, side(), side(), 1}
	case 3:
		return []any{"BRPOPLPUSH", key, near, 1}
	case 4:
		return []any{"BLMPOP", 1, 1, key, side(), "COUNT", 1 + w.rnd.IntN(3)}
	case 5:
		return []any{"BZPOPMIN", key, 1}
	case 6:
		return []any{"BZPOPMAX", key, near, "0.5"}
	default:
		return []any{"BZMPOP", 1, 1, key, []string{"MIN", "MAX"}[w.rnd.IntN(2)], "COUNT", 1 + w.rnd.IntN(3)}
	}
}
