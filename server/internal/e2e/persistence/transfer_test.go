package persistence

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/backup"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
	"github.com/ringcache/ringcache/internal/transfer/follow"
	"github.com/ringcache/ringcache/internal/transfer/psync"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/rdb"
)

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// DialContext implements client.Dialer.
func (c *cluster) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	return c.net.Dial(ctx, addr)
}

// target returns the cluster as cachectl sees it.
func (n *node) target(d client.Dialer) *transfer.Target {
	n.c.t.Helper()
	target, err := transfer.OpenTarget(n.c.t.Context(), n.addr, client.Options{Dialer: d})
	n.c.must(err)
	return target
}

// markHooks is a client.Dialer that interrupts a backup before and after each attempt to take its marks.
type markHooks struct {
	c             *cluster
	before, after func()
}

func (h *markHooks) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	nc, err := h.c.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return &hookedConn{Conn: nc, hooks: h}, nil
}

type hookedConn struct {
	net.Conn
	hooks  *markHooks
	marked bool
}

func (c *hookedConn) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte("BACKUP-MARK")) {
		c.marked = true
		c.hooks.before()
	}
	return c.Conn.Write(p)
}

func (c *hookedConn) Close() error {
	if c.marked {
		c.hooks.after()
	}
	return c.Conn.Close()
}

// Between a backup's snapshots and its point in time, transfers and a rebalance run, and a primary loses power. The
// backup has all writes before that point, and none after it.
func TestVirtualBackupDuringRebalanceAndFailover(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"appendfsync": "always"}, func(c *cluster) {
		n, fill := c.nodes[0], []string{"MSET"}
		var fillers []string // occupy most slots, because empty ones move without a rebalance
		for i := range 22_000 {
			fillers, fill = append(fillers, strconv.Itoa(i)), append(fill, strconv.Itoa(i), "v")
		}
		n.drain()
		c.await("the slots to leave", func() bool { return n.ownStatus().PrimarySlots == 0 })
		n.want("+OK|", nodetest.Encode(fill...))
		n.undrain()
		pause(time.Second)
		c.awaitHealthy()
		b := startBank(c, "bank")
		defer b.stop()
		b.burst()
		faults := sync.OnceFunc(func() {
			had := n.ownStatus().PrimarySlots
			n.wantNoError("CLUSTER REBALANCE START")
			b.burst()
			c.await("a handoff", func() bool { return n.ownStatus().PrimarySlots > had })
			victim := c.nodes[1]
			key := c.keyOn("key", victim)
			b.burst()
			cutPower(victim)
			c.await("a failover", func() bool { return n.holders(key)[0] != victim })
		})
		var marked time.Time
		hooks := &markHooks{c: c}
		hooks.before = func() {
			faults()
			n.awaitReply("+OK|", "SET phase before")
			b.burst()
			marked = time.Now()
		}
		hooks.after = func() {
			n.want("+OK|", "SET phase after")
			pause(time.Second) // the streams deliver it
		}
		job := &backup.Backup{Target: n.target(hooks), SpoolDir: c.t.TempDir(), Warn: func(err error) { c.t.Log(err) }}
		defer job.Close()
		_, err := job.Capture(c.t.Context())
		c.must(err)
		var file bytes.Buffer
		_, err = job.WriteTo(&file)
		c.must(err)
		b.stop()

		start(c.nodes...)
		c.awaitHealthy()
		n.want("+OK|", "FLUSHALL")
		restore := transfer.Import{Target: n.target(c)}
		c.must(restore.Run(c.t.Context(), transfer.NewStream("backup", &file, 0)))
		c.restartAll()
		n.want(bulk("before"), "GET phase")
		n.want(fmt.Sprintf(":%d|", len(fillers)), "EXISTS "+strings.Join(fillers, " "))
		if b.check(func(w *write) bool { return !w.acked.Before(marked) }) == 0 {
			c.t.Error("no write was acknowledged")
		}
	})
}

// scriptedSource starts a server that answers PSYNC with that RDB file and replication stream.
func (c *cluster) scriptedSource(file []byte, stream string) endpoint.Topology {
	nl, err := c.net.Listen(nodetest.AnyPort)
	c.must(err)
	c.t.Cleanup(func() { nl.Close() })
	serve := func(cl *nodetest.Client) {
		defer cl.Conn.Close()
		for request, err := cl.TryReply(); err == nil; request, err = cl.TryReply() {
			reply := "+OK\r\n"
			switch {
			case strings.Contains(request, "|ACK|"):
				continue
			case strings.Contains(request, "|INFO|"):
				info := fmt.Sprint("role:master\r\nmaster_repl_offset:", len(stream), "\r\nserver_time_usec:", time.Now().UnixMicro())
				reply = fmt.Sprintf("$%d\r\n%s\r\n", len(info), info)
			case strings.Contains(request, "|PSYNC|"):
				reply = fmt.Sprintf("+FULLRESYNC id 0\r\n$%d\r\n%s%s", len(file), file, stream)
			}
			_, _ = io.WriteString(cl.Conn, reply) // the next read fails too
		}
	}
	go func() {
		for nc, err := nl.Accept(); err == nil; nc, err = nl.Accept() {
			go serve(&nodetest.Client{TB: c.t, Conn: nc, Reader: bufio.NewReader(nc)})
		}
	}()
	source, err := endpoint.Endpoint{Addr: nl.Addr().String(), Dialer: c}.Discover(c.t.Context())
	c.must(err)
	return source
}

// expiringKeys returns an RDB file, without a checksum, of keys that have the value "v".
func expiringKeys(at time.Time, keys ...string) []byte {
	const opExpireMs, opEOF, checksumBytes = 0xfc, 0xff, 8
	file := []byte("REDIS0009")
	for _, key := range keys {
		file = append(rdb.AppendMillis(append(file, opExpireMs), at.UnixMilli()), byte(rdb.TypeString))
		file = rdb.AppendString(rdb.AppendString(file, []byte(key)), []byte("v"))
	}
	return append(append(file, opEOF), make([]byte, checksumBytes)...)
}

// An import's source extends a TTL that has passed according to its RDB file. Before that command is applied, the
// target loses power twice: with the overdue key in a record of its own, and then in a snapshot.
func TestVirtualImportExtendsOverdueKey(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"appendfsync": "always"}, func(c *cluster) {
		n, ctx, later := c.nodes[0], c.t.Context(), time.Now().Add(time.Hour).UnixMilli()
		file := expiringKeys(time.Now().Add(-time.Second), "extended", "persisted", "overdue")
		source := c.scriptedSource(file, nodetest.Cmd(fmt.Sprint("PEXPIREAT extended ", later))+nodetest.Cmd("PERSIST persisted"))
		session, err := follow.Start(ctx, source, psync.Options{Follow: true, SpoolDir: c.t.TempDir()})
		c.must(err)
		defer session.Close()
		target := n.target(c)
		c.must(target.SetImportMode(ctx, true))
		snapshot := transfer.Import{Target: target, KeepExpired: true}
		c.must(snapshot.Run(ctx, session.Sources()...))

		c.restartAll()
		n.want("+OK|", "SAVE")
		c.restartAll()
		n.want(":3|", "EXISTS extended persisted overdue")

		cutOver := make(chan struct{})
		close(cutOver)
		c.must(session.Run(follow.Options{Target: target}, cutOver))
		c.must(target.SetImportMode(ctx, false))
		c.restartAll()
		n.want("*3|$1|v|$1|v|$-1|", "MGET extended persisted overdue")
		n.want(fmt.Sprintf(":%d|", later), "PEXPIRETIME extended")
		n.want(":-1|", "TTL persisted")
	})
}

// An import reconnects after a power cut, so only the target's generation can tell it that acknowledged keys are gone.
func TestVirtualImportNoticesLostWrites(t *testing.T) {
	checkOnly(t)
	for _, tc := range []struct {
		fsync   string
		victims int
		mayLose bool
	}{{"everysec", 3, true}, {"no", 2, true}, {"everysec", 1, false}, {"always", 3, false}} {
		t.Run(fmt.Sprint(tc.fsync, " ", tc.victims), func(t *testing.T) {
			run(t, 3, settings{"appendfsync": tc.fsync}, func(c *cluster) {
				n, ctx := c.nodes[2], c.t.Context()
				for round := range 2 {
					keys := make([]string, 1000)
					for i := range keys {
						keys[i] = fmt.Sprint(round, ":", i)
					}
					job := transfer.Import{Target: n.target(c)}
					before, err := job.Target.Generation(ctx)
					c.must(err)
					file := bytes.NewReader(expiringKeys(time.Now().Add(time.Hour), keys...))
					c.must(job.Run(ctx, transfer.NewStream("file", file, 0)))
					cutPower(c.nodes[:tc.victims]...)
					start(c.nodes...)
					after, err := job.Target.Generation(ctx)
					c.must(err)
					c.awaitHealthy()
					left := n.do("EXISTS " + strings.Join(keys, " "))
					if lost := after.LostSince(before) || after.RolledBackSince(before); lost && !tc.mayLose || !lost && left != ":1000|" {
						c.t.Errorf("round %d: a loss is reported: %v, and EXISTS of 1000 keys is %s", round, lost, left)
					}
				}
			})
		})
	}
}
