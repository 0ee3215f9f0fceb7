package control

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

func (x *testNode) put(kind ring.Kind, value string) {
	x.t.Helper()
	edit := func(*ring.Section) (map[string]string, error) { return map[string]string{"k": value}, nil }
	if err := x.node.Catalog().Update(x.t.Context(), kind, edit); err != nil {
		x.t.Fatal(err)
	}
}

func (x *testNode) get(kind ring.Kind) string { return x.node.Map().Catalog[kind].Entries()["k"] }

func increment(s *ring.Section) (map[string]string, error) {
	n, _ := strconv.Atoi(s.Entries()["k"])
	return map[string]string{"k": strconv.Itoa(n + 1)}, nil
}

// TestCatalogUpdatesApplyOnce counts through all nodes of a cluster that is still forming, while replies get lost.
func TestCatalogUpdatesApplyOnce(t *testing.T) {
	runVirtualRaced(t, func(t *testing.T) {
		first := newTestNode(t).mustStart()
		nodes := []*testNode{first, newTestNode(t, first.addr()).mustStart(), newTestNode(t, first.addr()).mustStart()}
		var calls atomic.Int32
		rpc.Handle(first.node.calls, "catalog-update", func(ctx context.Context, p bus.Peer, batch []byte) (receipt, error) {
			r, err := first.node.catalog.handleUpdate(ctx, p, batch)
			if len(batch) > 0 && calls.Add(1)%2 == 1 {
				return r, io.EOF
			}
			return r, err
		})
		var wg sync.WaitGroup
		for i := range 12 {
			wg.Go(func() {
				if err := nodes[i%3].node.Catalog().Update(t.Context(), ring.KindUser, increment); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		for _, x := range nodes {
			if got := x.get(ring.KindUser); got != "12" {
				t.Errorf("the count is %q", got)
			}
		}
	})
}

// TestNoLeaseWithOldCatalog: once an update has returned, a node that has not confirmed it holds no lease.
func TestNoLeaseWithOldCatalog(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	for _, fault := range []string{"slow subscriber", "setting", "new leader", "no path to the leader"} {
		t.Run(fault, func(t *testing.T) {
			runVirtual(t, func(t *testing.T) {
				nodes := form(t, 4)
				leader, voters := leading(nodes...), leading(nodes...).node.lead.Load().servers()
				var victim *testNode
				for _, x := range nodes {
					if !voters[x.node.Self()] {
						victim = x
					}
				}
				caller := without(without(nodes, leader), victim)[0]
				faulty, heal := context.WithCancel(t.Context())
				defer heal()
				if fault == "no path to the leader" {
					_ = victim.node.cons.Load().layer.Close()
					rpc.Handle(leader.node.calls, "lease", func(ctx context.Context, p bus.Peer, req leaseRequest) (leaseReply, error) {
						if faulty.Err() == nil && req.Node.Addr == victim.addr() {
							return leaseReply{}, errNoQuorum
						}
						return leader.node.handleLease(ctx, p, req)
					})
				}
				var confirmed atomic.Bool
				victim.node.Catalog().Subscribe(func(s Snapshot) {
					if s.Users != nil || victim.node.Setting("s") != "" {
						<-faulty.Done()
						confirmed.Store(true)
					}
				})
				if fault == "new leader" {
					leader.node.Resign(t.Context())
				}
				if fault != "setting" {
					caller.put(ring.KindUser, "v")
				} else if err := caller.node.SetSetting(t.Context(), "s", "v"); err != nil {
					t.Fatal(err)
				}
				wait(t, "the node to count as down", func() bool {
					if victim.leased() {
						t.Fatal("a node has a lease with the old catalogue")
					}
					return caller.node.View().Nodes[victim.node.Self()].State == StateDown
				})
				began := Mono()
				if caller.put(ring.KindUser, "w"); Mono()-began > testTimeout/2 {
					t.Error("an update waits for a node that is down")
				}
				heal()
				if wait(t, "a lease", victim.leased); !confirmed.Load() || victim.get(ring.KindUser) != "w" {
					t.Error("the node has a lease again before it has confirmed")
				}
			})
		})
	}
}

// TestLargeCatalogSurvives follows a full catalogue through log compaction, a join, lease replies, a recovery on a node
// that has missed it, and a restart.
func TestLargeCatalogSurvives(t *testing.T) {
	testenv.CheckOnly(t, "it computes for seconds")
	runVirtual(t, func(t *testing.T) {
		first, second := formPair(t)
		users, library := strings.Repeat("u", ring.MaxUserBytes-1), ""
		for i := range 4 {
			library = strings.Repeat(strconv.Itoa(i), 2<<20)
			second.put(ring.KindFunction, library)
		}
		for _, x := range []*testNode{first, second} {
			wait(t, "a short log", func() bool {
				c, size, entry := x.node.cons.Load(), 0, raft.Log{}
				for i := c.LastIndex(); c.disk.GetLog(i, &entry) == nil; i-- {
					size += len(entry.Data)
				}
				pause(t.Context(), checkpointPause)
				return size <= trailingBytes
			})
		}
		if b, _ := marshalWithoutCatalog(first.node.Map()); len(b) > 100<<10 {
			t.Errorf("the map of a lease reply has %d bytes", len(b))
		}
		nodes := []*testNode{first, second}
		for range 3 {
			x := newTestNode(t, first.addr()).mustStart()
			if ready(t, x); x.get(ring.KindFunction) != library || !x.node.Catalog().Snapshot().Current {
				t.Fatal("a new node has a lease without the catalogue")
			}
			nodes = append(nodes, x)
		}
		settled(t, nodes...)
		second.kill()
		first.put(ring.KindUser, users)
		for _, x := range nodes[2:] {
			x.kill()
		}
		first.kill()
		first.mustStart()
		if second.mustStart(); second.node.Catalog().Snapshot().Current {
			t.Error("the catalogue is current without a lease")
		}
		mustRecover(t, second)
		settled(t, first, second)
		second.kill()
		ready(t, second.mustStart())
		for _, x := range nodes[:2] {
			if x.get(ring.KindUser) != users || x.get(ring.KindFunction) != library {
				t.Error("the recovery has lost the catalogue")
			}
		}
	})
}

// TestRecoveryFindsUpdatesInTheLog: the survivor has confirmed updates, and crashed before its next snapshot.
func TestRecoveryFindsUpdatesInTheLog(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		first, second := formPair(t)
		snapshots, saved := filepath.Join(second.node.dir.path, snapDir, "snapshots"), t.TempDir()
		second.put(ring.KindUser, "old")
		pause(t.Context(), testTimeout)
		copied := os.CopyFS(saved, os.DirFS(snapshots))
		second.put(ring.KindUser, "newer")
		second.put(ring.KindFunction, "library")
		second.put(ring.KindUser, "newest")
		wait(t, "the whole log", func() bool { return second.node.cons.Load().LastIndex() == first.node.cons.Load().LastIndex() })
		second.kill()
		first.kill()
		if err := errors.Join(copied, os.RemoveAll(snapshots), os.CopyFS(snapshots, os.DirFS(saved))); err != nil {
			t.Fatal(err)
		}
		mustRecover(t, second.mustStart())
		if users, library := second.get(ring.KindUser), second.get(ring.KindFunction); users != "newest" || library != "library" {
			t.Errorf("recovered %q and %q", users, library)
		}
	})
}

// TestCatalogAndOldNodes: an old member blocks the first update, and the first update excludes old versions.
func TestCatalogAndOldNodes(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		x, old := formPair(t)
		id, c := old.node.Self(), x.node.Catalog()
		old.kill()
		pause(t.Context(), testTimeout)
		x.node.levels.record(id, feature.Catalog-1, x.node.Map())
		if err := c.Update(t.Context(), ring.KindUser, increment); !errors.Is(err, ErrNoCatalog) {
			t.Errorf("with an old member: %v", err)
		}
		x.node.levels.record(id, feature.Catalog, x.node.Map())
		err := c.Update(t.Context(), ring.KindUser, func(s *ring.Section) (map[string]string, error) { return s.Entries(), nil })
		if err = errors.Join(err, x.node.checkCanReadMap(feature.Catalog-1)); err != nil {
			t.Errorf("after an update that changes nothing: %v", err)
		}
		x.put(ring.KindUser, "v")
		if err := x.node.checkCanReadMap(feature.Catalog - 1); !strings.Contains(fmt.Sprint(err), "0.3.0") {
			t.Errorf("an old node gets %v", err)
		}
		wait(t, "a phase that old versions reject", func() bool {
			var cs clusterState
			_, _ = x.node.dir.read(clusterFile, &cs)
			return cs.Phase == phaseMemberWithCatalog
		})
	})
}

// TestLargeEntryCrossesSlowLink sends a message that takes four timeouts.
func TestLargeEntryCrossesSlowLink(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		near, far := net.Pipe()
		c := &scaledConn{Conn: near, timeout: testTimeout}
		_ = c.SetDeadline(time.Now().Add(testTimeout))
		go func() {
			pause(t.Context(), 4*testTimeout)
			_, _ = io.Copy(io.Discard, far)
		}()
		_, err := c.Write(make([]byte, 2<<20))
		if err = errors.Join(err, c.Close()); err != nil {
			t.Error(err)
		}
	})
}
