package transactions

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestWaitersRunBeforeNextCommand checks that a blocked client gets a pushed element before the pusher's next command
// can remove it, whichever of the two is a transaction.
func TestWaitersRunBeforeNextCommand(t *testing.T) {
	nodetest.SkipHeavy(t)
	pushes := []string{"RPUSH {to}l x", "LMOVE {from}l {to}l LEFT RIGHT", "MULTI,INCR from,RPUSH {to}l x,EXEC"}
	removals := []string{"LPOP {to}l", "LMOVE {to}l {from}l LEFT RIGHT", "MULTI,INCR from,DEL {to}l,EXEC"}
	for _, loops := range []int{1, 3} {
		for _, primary := range []ring.Index{0, 1} { // of the list; "from" is on node 0
			t.Run(fmt.Sprintf("loops=%d/primary=%d", loops, primary), func(t *testing.T) {
				nodes := nodetest.StartWith(t, 3, 3, loops, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
					for _, nd := range nodes {
						nd.Replicate = true
					}
				})
				from, to := nodetest.SlotOf("from"), nodetest.SlotOf("to")
				nodetest.ChangeMap(nodes, func(m *ring.Map) {
					nodetest.SetReplica(m, from, 0, 1)
					nodetest.SetReplica(m, to, primary, 2)
				})
				nodetest.WaitFor(t, "the replicas to sync", func() bool {
					return nodes[0].ReplicaIsLive(nodes[1], from) && nodes[primary].ReplicaIsLive(nodes[2], to)
				})
				for via, nd := range nodes {
					for _, push := range pushes {
						for _, removal := range removals {
							if !servesWaiter(t, nd, nodes[primary], strings.Split(push+","+removal, ",")) {
								t.Errorf("through node %d, %q took the element of %q", via, removal, push)
							}
						}
					}
				}
			})
		}
	}
}

// servesWaiter sends a pipeline, and reports whether a client that is blocked on {to}l gets the element x from it.
func servesWaiter(t *testing.T, via, primary *nodetest.Node, lines []string) bool {
	c, waiter := via.Client(t), primary.Client(t)
	c.Do("DEL {to}l")
	c.Do("RPUSH {from}l x")
	waiter.Block(t, primary, 1, "BLPOP {to}l 0")
	c.Send(repeatPipeline(1, lines...))
	for range lines {
		c.Reply()
	}
	c.Do("RPUSH {to}l later")
	return !strings.Contains(waiter.Reply(), "later")
}

// TestWaitersRunBeforeQueuedTransaction checks the same for a transaction that was queued for the slot lock before the
// push ran. A script in MULTI keeps each transaction out of a group commit.
func TestWaitersRunBeforeQueuedTransaction(t *testing.T) {
	for _, list := range []string{"{from}l", "{to}l"} {
		var waiter *nodetest.Client
		j := startStalled(t, func(j *stalledCluster) {
			waiter = j.nodes[0].Client(t)
			waiter.Block(t, j.nodes[0], 1, "BLPOP "+list+" 0")
		})
		queue := func(line string) *nodetest.Client {
			return j.queue(j.nodes[0].Client(t), "MULTI", "EVAL return(1) 2 from to", line, "EXEC")
		}
		push, remove := queue("RPUSH "+list+" x"), queue("DEL "+list)
		j.proxies[0].allow(-1)
		push.WantReply("*2|:1|:1|")
		remove.WantReply("*2|:1|:0|")
		waiter.WantReply(fmt.Sprintf("*2|$%d|%s|$1|x|", len(list), list))
	}
}

// TestWaitersTurnSkipsBusyLoop checks that a slot is unlocked once its blocked commands have run, although an unrelated
// event loop hangs. KEYS makes the transaction take slot locks on a single node.
func TestWaitersTurnSkipsBusyLoop(t *testing.T) {
	nodetest.SkipHeavy(t)
	nd := nodetest.Start(t, 1, 4)[0]
	c, waiter := nd.Client(t), nd.Client(t)
	c.Want("PING", "+PONG|")
	waiter.Block(t, nd, 1, "BLPOP l 0")
	resume := make(chan struct{})
	defer close(resume)
	for _, l := range nd.Loops[1:] { // the driver relies on the first
		reached := make(chan struct{})
		l.Events.Post(func() {
			if close(reached); l.Events.Conns() == 0 {
				<-resume
			}
		})
		<-reached
	}
	c.Multi("RPUSH l x", "KEYS *")
	c.Want("LLEN l", ":0|")
	waiter.WantReply("*2|$1|l|$1|x|")
}
