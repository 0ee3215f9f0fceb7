package control

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// badDisk is a raftStore whose writes are slow, hang or fail on demand.
type badDisk struct {
	raftStore

	mu     sync.Mutex
	healed chan struct{} // closed when the fault ends; nil while healthy
	err    error         // returned by writes; if nil, they hang

	delay atomic.Int64 // the time that each write takes
}

// fail makes writes return an error, or hang if it is nil, until heal is called.
func (b *badDisk) fail(with error) (heal func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	on := make(chan struct{})
	b.healed, b.err = on, with
	return sync.OnceFunc(func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.healed = nil
		close(on)
	})
}

func (b *badDisk) write(fn func() error) error {
	b.mu.Lock()
	on, is := b.healed, b.err
	b.mu.Unlock()
	<-time.After(time.Duration(b.delay.Load()))
	switch {
	case on == nil:
	case is != nil:
		return is
	default:
		<-on
	}
	return fn()
}

func (b *badDisk) StoreLog(l *raft.Log) error {
	return b.write(func() error { return b.raftStore.StoreLog(l) })
}

func (b *badDisk) StoreLogs(l []*raft.Log) error {
	return b.write(func() error { return b.raftStore.StoreLogs(l) })
}

func (b *badDisk) DeleteRange(from, to uint64) error {
	return b.write(func() error { return b.raftStore.DeleteRange(from, to) })
}

func (b *badDisk) Set(k, v []byte) error {
	return b.write(func() error { return b.raftStore.Set(k, v) })
}

func (b *badDisk) SetUint64(k []byte, v uint64) error {
	return b.write(func() error { return b.raftStore.SetUint64(k, v) })
}

// onBadDisk starts a node on a badDisk.
func onBadDisk(t *testing.T, join ...string) (*testNode, *badDisk) {
	x, b := newTestNode(t, join...), &badDisk{}
	x.tune = func(c *Config) {
		c.wrapStore = func(s raftStore) raftStore {
			b.raftStore = s
			return b
		}
	}
	return x.mustStart(), b
}

// TestLeaderWithBadDisk checks that a leader with a hung or full disk is replaced, and that all nodes keep leases.
func TestLeaderWithBadDisk(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	for name, err := range map[string]error{"hangs": nil, "full": syscall.ENOSPC} {
		t.Run(name, func(t *testing.T) {
			runVirtual(t, func(t *testing.T) {
				x, disk := onBadDisk(t)
				nodes := []*testNode{x, newTestNode(t, x.addr()).mustStart(), newTestNode(t, x.addr()).mustStart()}
				ready(t, nodes...)
				settled(t, nodes...)
				wait(t, "the node with the disk to lead", func() bool {
					if now := leading(nodes...); now != nil && now != x {
						now.node.Resign(context.Background())
					}
					return leading(nodes...) == x
				})
				others := without(nodes, x)
				heal := disk.fail(err)
				defer heal()
				defer func() { logDiskState(t, nodes) }()

				// A map change exposes the fault.
				joining := newTestNode(t, others[0].addr()).mustStart()
				nodes = append(nodes, joining)
				wait(t, "another leader, a new member, and leases for all", func() bool {
					l := leading(others...)
					ok := l != nil && leading(x) == nil
					for _, x := range nodes {
						ok = ok && x.leased() && x.node.View().Leader == l.node.Self() && len(x.node.Map().Nodes) == len(nodes)
					}
					return ok
				})
				wait(t, "all to hear of the disk", func() bool {
					for _, y := range nodes {
						if y.node.View().Nodes[x.node.Self()].Disk == "" {
							return false
						}
					}
					return true
				})

				// Simulate an old leader that resumes its term because it learned of the election too late.
				if silent := &x.node.cons.Load().trans.silent; silent.Load() {
					silent.Store(false)
					wait(t, "the old leader to give up its term again", func() bool { return silent.Load() && x.leased() })
				}
				heal()
				settled(t, nodes...)
				wait(t, "all to hear that it is well", func() bool { return others[0].node.View().Nodes[x.node.Self()].Disk == "" })
			})
		})
	}
}

// logDiskState logs each node's Raft and disk state if the test has failed.
func logDiskState(t *testing.T, nodes []*testNode) {
	if !t.Failed() {
		return
	}
	for i, x := range nodes {
		c, v, m := x.node.cons.Load(), x.node.View(), x.node.Map()
		if c == nil {
			t.Logf("node %d is in no cluster", i)
			continue
		}
		t.Logf("node %d %s: leads %v, leased %v, silent %v, disk %q; Raft: %v in term %d; it hears leader %s of term %d; map %d has %d nodes", i,
			x.node.Self().Short(), leading(x) != nil, x.leased(), c.trans.silent.Load(), x.node.diskProblem(), c.State(), c.CurrentTerm(),
			v.Leader.Short(), v.Term, m.Epoch, len(m.Nodes))
	}
}

// firstEntry is a disk that hangs when its node writes the first entry of its term as leader.
type firstEntry struct {
	*badDisk
	leads func() bool
	hung  chan func() // capacity 1: receives the heal function
}

func (f *firstEntry) StoreLogs(l []*raft.Log) error {
	if len(l) > 0 && l[0].Type == raft.LogNoop && f.leads() {
		select {
		case f.hung <- f.fail(nil):
		default:
		}
	}
	return f.badDisk.StoreLogs(l)
}

// TestDiskHangsAtElection checks that a leader that cannot write its first entry is replaced.
func TestDiskHangsAtElection(t *testing.T) {
	runVirtualRaced(t, func(t *testing.T) {
		x := newTestNode(t)
		var armed atomic.Bool
		disk := &firstEntry{badDisk: &badDisk{}, hung: make(chan func(), 1)}
		disk.leads = func() bool { return armed.Load() && x.node.cons.Load().State() == raft.Leader }
		x.tune = func(c *Config) {
			c.wrapStore = func(s raftStore) raftStore {
				disk.raftStore = s
				return disk
			}
		}
		nodes := []*testNode{x.mustStart(), newTestNode(t, x.addr()).mustStart(), newTestNode(t, x.addr()).mustStart()}
		ready(t, nodes...)
		settled(t, nodes...)
		defer func() { logDiskState(t, nodes) }()
		wait(t, "another node to lead", func() bool {
			if leading(x) != nil {
				x.node.Resign(context.Background())
			}
			return leading(x) == nil && leading(nodes...) != nil
		})
		armed.Store(true)
		defer armed.Store(false)
		var heal func()
		wait(t, "the node with the disk to be elected", func() bool {
			if l := leading(without(nodes, x)...); l != nil {
				c, id := l.node.cons.Load(), raft.ServerID(x.node.Self())
				_ = c.futures.do(context.Background(), func() raft.Future { return c.LeadershipTransferToServer(id, raft.ServerAddress(id)) })
			}
			select {
			case heal = <-disk.hung:
				return true
			default:
				return false
			}
		})
		defer heal()
		wait(t, "another leader, and leases for all", func() bool {
			l := leading(without(nodes, x)...)
			ok := l != nil && leading(x) == nil
			for _, y := range nodes {
				ok = ok && y.leased() && y.node.View().Leader == l.node.Self()
			}
			return ok
		})
		armed.Store(false)
		heal()
		settled(t, nodes...)
	})
}

// TestLoneNodeWithBadDisk checks that a single node with a hung disk keeps its lease and can still stop.
func TestLoneNodeWithBadDisk(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		x, disk := onBadDisk(t)
		ready(t, x)
		heal := disk.fail(nil)
		defer heal()
		id := x.node.cons.Load()
		// a write that leaves the map alone, like a snapshot
		go func() { _ = id.disk.StoreLog(&raft.Log{Index: 1 << 40}) }()
		wait(t, "the disk to be in trouble", func() bool { return x.node.diskProblem() != "" })
		began := Mono()
		wait(t, "leases to go on", func() bool { return x.node.LeaseUntil() > began+3*testTimeout })

		// A hung proposal must not block shutdown.
		proposed, lead := make(chan error, 1), x.node.lead.Load()
		go func() {
			_, err := lead.propose(ring.SetDraining{ID: x.node.Self(), Draining: true})
			proposed <- err
		}()
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			x.node.cancel()
			x.node.cons.Load().close(x.node.log)
		}()
		select {
		case <-stopped:
		case <-time.After(waitTimeout):
			t.Fatal("the node does not stop while its disk hangs")
		}
		select {
		case err := <-proposed:
			if err == nil {
				t.Error("a change was made that no disk has")
			}
		case <-time.After(waitTimeout):
			t.Fatal("a change is waited for after the end of Raft")
		}
	})
}

// TestLeaveWithBadDisk checks that Depart honours its deadline on a sole voter whose disk blocks a map change.
func TestLeaveWithBadDisk(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		x, disk := onBadDisk(t)
		nodes := []*testNode{x, newTestNode(t, x.addr()).mustStart()}
		ready(t, nodes...)
		settled(t, nodes...)
		wait(t, "the node with the disk to lead", func() bool { return leading(x) != nil })
		lead, proposed := x.node.lead.Load(), make(chan struct{})
		heal := disk.fail(nil)
		defer func() {
			x.node.CancelDeparture()
			heal()
			<-proposed
		}()
		go func() {
			defer close(proposed)
			_, _ = lead.propose(ring.SetDraining{ID: x.node.Self()}) // a no-op that is still written to disk
		}()
		wait(t, "the change to wait for the disk", func() bool { return x.node.diskProblem() != "" })
		ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
		defer cancel()
		left := make(chan Departure, 1)
		go func() { left <- x.node.Depart(ctx, Mono()) }()
		select {
		case d := <-left:
			if d.Safe || d.Alone {
				t.Errorf("%+v, though another node stays, and nothing was handed over", d)
			}
		case <-time.After(waitTimeout):
			t.Error("the node waits for its disk")
		}
	})
}

// TestFutures checks that no wait outlasts its context or Raft's shutdown.
func TestFutures(t *testing.T) {
	f := newFutures()
	never := make(chan error)
	request := func() raft.Future { return future(never) }
	ctx, cancel := context.WithCancel(context.Background())
	waits := make(chan error, 2)
	go func() { waits <- f.do(ctx, request) }()
	cancel()
	if err := <-waits; !errors.Is(err, context.Canceled) {
		t.Errorf("a wait whose context has ended returned %v", err)
	}
	go func() { waits <- f.do(context.Background(), request) }()
	wait(t, "two requests", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		return f.mu.open == 2
	})
	if f.drain(time.Millisecond) {
		t.Error("all requests have answers, it says")
	}
	f.end()
	if err := <-waits; !errors.Is(err, raft.ErrRaftShutdown) {
		t.Errorf("a wait beyond the end of Raft returned %v", err)
	}
	if err := f.do(context.Background(), request); !errors.Is(err, raft.ErrRaftShutdown) {
		t.Errorf("a request after the end of Raft returned %v", err)
	}
	close(never)
	if !f.drain(waitTimeout) {
		t.Error("requests have no answers, it says")
	}
}

type future chan error

func (f future) Error() error { return <-f }

// TestDiskReserve checks that preallocate allocates disk blocks and leaves the database intact.
func TestDiskReserve(t *testing.T) {
	dir := t.TempDir()
	for range 2 {
		s, err := openStore(dir)
		if err != nil {
			t.Fatal(err)
		}
		if v, err := s.GetUint64([]byte("term")); err == nil && v != 7 {
			t.Errorf("it has term %d", v)
		}
		if err := errors.Join(s.SetUint64([]byte("term"), 7), s.Close(), preallocate(filepath.Join(dir, raftFile))); err != nil {
			t.Fatal(err)
		}
	}
	var st syscall.Stat_t
	if err := syscall.Stat(filepath.Join(dir, raftFile), &st); err != nil {
		t.Fatal(err)
	}
	if st.Size < diskReserve || st.Blocks*512 < diskReserve {
		t.Errorf("of %d bytes the disk has %d", st.Size, st.Blocks*512)
	}
	if text := diskErrorText(errors.New(strings.Repeat("x", 3*controller.MaxDiskText))); len(text) > controller.MaxDiskText {
		t.Errorf("a text of %d bytes", len(text))
	}
}
