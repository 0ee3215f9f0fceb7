package clustertest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/tlsconf"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// rotation takes a cluster from one configuration of the bus to another.
type rotation struct {
	before, after []string // flags
	steps         func(r *rotating)
	revoked       bus.Policy // opens the bus before, and not after
	done          func(*client.BusStatus) bool

	stale   []string // flags that restore the old credentials, if the steps have overwritten them
	refresh func()   // corrects those without a restart
}

var rotations = map[string]func(*testing.T) rotation{
	"secret": func(t *testing.T) rotation {
		file, stale := fileWith(t, "old secret\n"), fileWith(t, "old secret\n")
		flags := []string{"--cluster-secret-file", file}
		return rotation{
			before: flags, after: flags, revoked: bus.Policy{Secrets: []string{"old secret"}},
			stale: []string{"--cluster-secret-file", stale}, refresh: func() { replaceFile(t, stale, "new secret\n") },
			steps: func(r *rotating) {
				for i, text := range []string{"old secret\nnew secret\n", "new secret\nold secret\n", "new secret\n"} {
					replaceFile(t, file, text)
					for _, n := range r.live {
						Eventually(t, readyTimeout, "a reload", func() bool { return strings.Count(n.Log(), "has new credentials") > i })
					}
					r.awaitWrites()
				}
			},
			done: func(b *client.BusStatus) bool { return len(b.Secrets) == 1 && len(b.Secrets[0]) == 4 },
		}
	},
	"first secret":     func(t *testing.T) rotation { return firstSecret(t) },
	"from requirepass": func(t *testing.T) rotation { return firstSecret(t, "--requirepass", "the password") },
	"CA": func(t *testing.T) rotation {
		old, next := testenv.NewCerts(t), testenv.NewCerts(t)
		flags := []string{"--cluster-secret", "the secret", "--tls-cluster", "yes"}
		return rotation{
			before: slices.Concat(flags, old.Flags()), after: slices.Concat(flags, next.Flags()), revoked: busPolicyWith(t, old, "the secret"),
			steps: func(r *rotating) {
				if _, err := dialBus(t, r.live[0], bus.KindControl, busPolicyWith(t, old, bus.NoSecret)); !errors.Is(err, bus.ErrSecret) {
					t.Errorf("a client's certificate without the secret: %v", err)
				}
				r.set("tls-ca-cert-file", fileWith(t, string(old.CA.CertPEM)+string(next.CA.CertPEM)))
				r.set("tls-cert-file", next.CertFile, "tls-key-file", next.KeyFile)
				r.awaitBus(func(b *client.BusStatus) bool { return len(b.CAs) == 2 })
				r.set("tls-ca-cert-file", next.CAFile)
			},
			done: func(b *client.BusStatus) bool { return slices.Equal(b.CAs, []string{b.Issuer}) },
		}
	},
	"CA in one step": func(t *testing.T) rotation {
		old, next := testenv.NewCerts(t), testenv.NewCerts(t)
		flags := []string{"--cluster-secret", "the secret", "--tls-cluster", "yes"}
		return rotation{
			before: slices.Concat(flags, old.Flags()), after: slices.Concat(flags, next.Flags()), revoked: busPolicyWith(t, old, "the secret"),
			steps: func(r *rotating) {
				files := []any{"tls-ca-cert-file", next.CAFile, "tls-cert-file", next.CertFile, "tls-key-file", next.KeyFile}
				mustDo(t, r.clients[0], append([]any{"config", "set"}, files...)...)
				Eventually(t, readyTimeout, "the status to name a node with the old files", func() bool {
					return slices.ContainsFunc(r.status().Nodes, func(n client.NodeStatus) bool {
						return n.Bus != nil && strings.Contains(n.Bus.WaitingFor, r.live[1].Addr())
					})
				})
				r.set(files...)
			},
			done: func(b *client.BusStatus) bool { return slices.Equal(b.CAs, []string{b.Issuer}) },
		}
	},
	"TLS": func(*testing.T) rotation {
		return rotation{
			before: []string{"--cluster-secret", "the secret"}, after: []string{"--cluster-secret", "the secret", "--tls-cluster", "yes"},
			revoked: bus.Policy{Secrets: []string{"the secret"}},
			steps: func(r *rotating) {
				r.set("tls-cluster", "optional")
				r.set("tls-cluster", "yes")
			},
			done: func(b *client.BusStatus) bool { return b.TLS == "yes" },
		}
	},
}

func firstSecret(t *testing.T, flags ...string) rotation {
	last := fileWith(t, "new secret\n")
	return rotation{
		before: flags, after: append([]string{"--cluster-secret-file", last}, flags...), revoked: bus.Policy{Secrets: []string{bus.NoSecret}},
		steps: func(r *rotating) {
			for _, file := range []string{fileWith(t, "none\nnew secret\n"), fileWith(t, "new secret\nnone\n"), last} {
				r.set("cluster-secret-file", file)
			}
		},
		done: func(b *client.BusStatus) bool { return !slices.Contains(b.Secrets, "none") },
	}
}

// Each rotation runs under write load without an error, a lost write, a failover or a full sync, and locks out the
// old credentials. A node that is down meanwhile waits until it has the new ones.
func TestRotation(t *testing.T) {
	parallel(t)
	for name, prepare := range rotations {
		for _, down := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/down=%v", name, down), func(t *testing.T) {
				if name == "first secret" || down != (name == "secret" || name == "TLS") {
					testenv.SoakOnly(t, "make check runs one variant of each kind of rotation")
				}
				parallel(t)
				runRotation(t, prepare(t), down)
			})
		}
	}
}

func runRotation(t *testing.T, rot rotation, down bool) {
	fixed := []string{"--auto-colocate", "no"} // colocation would change the map
	c := Start(t, Options{Args: slices.Concat(fixed, rot.before)})
	c.WaitBalanced()
	r, absent := &rotating{t: t, live: c.Nodes}, c.Nodes[2]
	if down {
		absent.Stop()
		r.live = c.Nodes[:2]
		c.waitAll(r.live, "two nodes to have all slots", func(st *Status) bool {
			return isPlaced(st) && st.Slots.UnderReplicated+st.Slots.Migrating == 0 && slices.ContainsFunc(st.Nodes, func(n NodeStatus) bool {
				return n.State == "down" && n.PrimarySlots+n.ReplicaSlots == 0
			})
		})
	}
	kinds := []bus.Kind{bus.KindControl, bus.KindRaft, bus.KindProxy, bus.KindReplication, bus.KindTxn}
	if absent.password() != "" {
		kinds = kinds[:1] // the others need the member key
	}
	var held []net.Conn
	for _, kind := range kinds {
		nc, err := dialBus(t, r.live[0], kind, rot.revoked)
		if err != nil {
			t.Fatal(err)
		}
		held = append(held, nc)
	}
	defer r.startWriters()()
	before := r.topology()
	rot.steps(r)
	r.awaitBus(rot.done)
	if after := r.topology(); after != before {
		t.Errorf("before the rotation: %s\nafter it: %s", before, after)
	}
	for i, nc := range held {
		if !closedByPeer(nc) {
			t.Errorf("a %s connection with the old credentials stays open", kinds[i])
		}
		if _, err := dialBus(t, r.live[0], kinds[i], rot.revoked); !errors.Is(err, bus.ErrSecret) {
			t.Errorf("a new %s connection with the old credentials: %v", kinds[i], err)
		}
	}
	if down {
		absent.Start(rot.stale...)
		Eventually(t, readyTimeout, "the old credentials to be refused", func() bool { return strings.Contains(absent.Log(), "members that reject") })
		if rot.refresh != nil {
			rot.refresh()
		} else {
			absent.Kill()
			absent.SetArgs(slices.Concat(fixed, rot.after)...)
			absent.Start()
		}
		c.WaitHealthy()
		r.awaitWrites()
	}
}

// With tls-cluster optional and several secrets, nodes work with those of 0.2.0. So a rolling upgrade can be the first
// step of both rotations.
func TestRotationDuringUpgrade(t *testing.T) {
	parallel(t)
	old := NewNode(t, "--cluster-secret-file", fileWith(t, "old secret\r\n"))
	old.program = buildRelease(t, release020)
	old.Start()
	c := &Cluster{t: t, Nodes: []*Node{old}, args: []string{"--tls-cluster", "optional", "--cluster-secret-file", fileWith(t, "old secret\nnew secret\n")}}
	c.Add()
	c.Add()
	c.WaitReady()
	(&rotating{t: t, live: c.Nodes, prefix: "mixed"}).startWriters()()
	r := &rotating{t: t, live: c.Nodes[1:]}
	defer r.startWriters()()
	old.Stop()
	old.program = ""
	old.SetArgs(c.args...)
	old.Start("--tls-cluster", "yes")
	c.WaitHealthy()
	r.set("tls-cluster", "yes")
	r.awaitBus(func(b *client.BusStatus) bool { return b.TLS == "yes" })
}

// rotating is a cluster under write load.
type rotating struct {
	t       *testing.T
	live    []*Node
	prefix  string          // of the keys
	clients []*redis.Client // one for each live node
	rounds  []atomic.Int64  // completed by each client
	flatOut atomic.Bool     // writers do not pause, so that connections close with requests in flight
	writers sync.WaitGroup
}

// startWriters increments counters through each live node, singly and in cross-node transactions. Each reply shows
// whether an earlier write was lost or applied twice.
func (r *rotating) startWriters() (stop func()) {
	var stopped atomic.Bool
	r.rounds = make([]atomic.Int64, len(r.live))
	for i, n := range r.live {
		cl := n.Client(func(o *redis.Options) { o.Password = n.password() })
		r.clients = append(r.clients, cl)
		r.writers.Go(func() {
			pace := time.NewTicker(20 * time.Millisecond)
			defer pace.Stop()
			for !stopped.Load() {
				if err := r.write(cl, i); err != nil {
					r.t.Errorf("through %s: %v", n.Addr(), err)
					return
				}
				if !r.flatOut.Load() {
					<-pace.C
				}
			}
		})
	}
	r.awaitWrites()
	return func() { stopped.Store(true); r.writers.Wait() }
}

func (r *rotating) write(cl *redis.Client, writer int) error {
	round, pipe := r.rounds[writer].Load()+1, cl.Pipeline()
	if round%2 == 0 {
		pipe = cl.TxPipeline()
	}
	for k := range 12 {
		pipe.Incr(r.t.Context(), fmt.Sprint(r.prefix, writer, ":", k))
	}
	replies, err := pipe.Exec(r.t.Context())
	for _, reply := range replies {
		if reply.(*redis.IntCmd).Val() != round {
			return fmt.Errorf("round %d: %v", round, reply)
		}
	}
	r.rounds[writer].Store(round)
	return err
}

func (r *rotating) awaitWrites() {
	r.t.Helper()
	for i := range r.rounds {
		from := r.rounds[i].Load()
		Eventually(r.t, readyTimeout, "more writes", func() bool { return r.rounds[i].Load() > from+2 || r.t.Failed() })
	}
}

// set runs CONFIG SET on one node after another, so that nodes at different steps have to work together.
func (r *rotating) set(pairs ...any) {
	r.t.Helper()
	r.flatOut.Store(true)
	defer r.flatOut.Store(false)
	r.awaitWrites()
	for _, cl := range r.clients {
		mustDo(r.t, cl, append([]any{"config", "set"}, pairs...)...)
		r.awaitWrites()
	}
}

func (r *rotating) status() (st client.Status) {
	if err := json.Unmarshal([]byte(mustDo(r.t, r.clients[0], "cluster", "status").(string)), &st); err != nil {
		r.t.Fatal(err)
	}
	return st
}

// awaitBus waits until the status shows all running nodes at the same step, and that step fits.
func (r *rotating) awaitBus(fits func(*client.BusStatus) bool) {
	r.t.Helper()
	Eventually(r.t, readyTimeout, "the status to show the step", func() bool {
		steps := map[string]bool{}
		for _, n := range r.status().Nodes {
			if n.State == client.StateDown {
				continue
			}
			if n.Bus == nil || n.Bus.Error != "" || !fits(n.Bus) {
				return false
			}
			steps[fmt.Sprint(*n.Bus)] = true
		}
		return len(steps) == 1
	})
}

// topology describes what an election, a failover or a full sync would change.
func (r *rotating) topology() string {
	st := r.status()
	text := fmt.Sprint("epoch ", st.Epoch, ", leader ", st.Leader, ", full syncs")
	for _, cl := range r.clients {
		text += fmt.Sprint(" ", infoInt(r.t, cl, "sync_full"))
	}
	return text
}

func fileWith(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func replaceFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.Rename(fileWith(t, text), path); err != nil {
		t.Fatal(err)
	}
}

// busPolicyWith returns a policy that presents a new client certificate from the CA.
func busPolicyWith(t *testing.T, certs *testenv.Certs, secret string) bus.Policy {
	t.Helper()
	_, cert, key := certs.Issue(t, tlsconf.Request{Name: "app"})
	conf, err := tlsconf.Client(tlsconf.ClientOptions{CertFile: cert, KeyFile: key, Insecure: true})
	if err != nil {
		t.Fatal(err)
	}
	return bus.Policy{Secrets: []string{secret}, TLS: bus.TLSRequired, Client: conf}
}

// clientPassword is the bus.Keys of a node that knows only requirepass.
type clientPassword string

func (clientPassword) Members() ([][]byte, bool) { return nil, false }
func (p clientPassword) HasPassword() bool       { return p != "" }
func (p clientPassword) Password() []byte        { return bus.Stretch(string(p)) }

// dialBus connects to n as another node would. It retries until n accepts or refuses the credentials.
func dialBus(t *testing.T, n *Node, kind bus.Kind, p bus.Policy) (nc net.Conn, err error) {
	t.Helper()
	cluster, err := control.ClusterOf(n.Dir)
	if err != nil {
		t.Fatal(err)
	}
	id := bus.Identity{ClusterID: func() string { return cluster }, NodeID: string(ring.NewNodeID()), Guard: bus.NewGuard(p), Keys: clientPassword(n.password())}
	poll(readyTimeout, func() bool {
		nc, _, err = bus.Dial(t.Context(), net.JoinHostPort(n.host, strconv.Itoa(n.Port+control.BusOffset)), kind, id, "")
		return err == nil || errors.Is(err, bus.ErrSecret)
	})
	if err == nil {
		t.Cleanup(func() { nc.Close() })
	}
	return nc, err
}

func closedByPeer(nc net.Conn) bool {
	_ = nc.SetDeadline(time.Now().Add(replyTimeout))
	_, err := io.Copy(io.Discard, nc)
	return !errors.Is(err, os.ErrDeadlineExceeded)
}
