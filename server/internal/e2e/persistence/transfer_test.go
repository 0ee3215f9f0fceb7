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
	"github.com/ringcache/ringcache/server/internal/boottest"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/rdb"
)

// openTarget returns the cluster as cachectl sees it.
func openTarget(n *boottest.Node, d client.Dialer) *transfer.Target {
	n.Cluster.T.Helper()
	target, err := transfer.OpenTarget(n.Cluster.T.Context(), n.Addr, client.Options{Dialer: d})
	n.Cluster.Must(err)
	return target
}

// markHooks is a client.Dialer that interrupts a backup before and after each attempt to take its marks.
type markHooks struct {
	c             *boottest.Cluster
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
	boottest.Run(t, 3, boottest.Settings{"appendfsync": "always"}, func(c *boottest.Cluster) {
		n, fill := c.Nodes[0], []string{"MSET"}
		var fillers []string // occupy most slots, because empty ones move without a rebalance
		for i := range 22_000 {
			fillers, fill = append(fillers, strconv.Itoa(i)), append(fill, strconv.Itoa(i), "v")
		}
		drain(n)
		c.Await("the slots to leave", func() bool { return n.OwnStatus().PrimarySlots == 0 })
		n.Want("+OK|", nodetest.Encode(fill...))
		undrain(n)
		boottest.Pause(time.Second)
		c.AwaitHealthy()
		b := startBank(c, "bank")
		defer b.stop()
		b.burst()
		faults := sync.OnceFunc(func() {
			had := n.OwnStatus().PrimarySlots
			n.WantNoError("CLUSTER REBALANCE START")
			b.burst()
			c.Await("a handoff", func() bool { return n.OwnStatus().PrimarySlots > had })
			victim := c.Nodes[1]
			key := c.KeyOn("key", victim)
			b.burst()
			boottest.CutPower(victim)
			c.Await("a failover", func() bool { return n.Holders(key)[0] != victim })
		})
		var marked time.Time
		hooks := &markHooks{c: c}
		hooks.before = func() {
			faults()
			n.AwaitReply("+OK|", "SET phase before")
			b.burst()
			marked = time.Now()
		}
		hooks.after = func() {
			n.Want("+OK|", "SET phase after")
			boottest.Pause(time.Second) // the streams deliver it
		}
		job := &backup.Backup{Target: openTarget(n, hooks), SpoolDir: c.T.TempDir(), Warn: func(err error) { c.T.Log(err) }}
		defer job.Close()
		_, err := job.Capture(c.T.Context())
		c.Must(err)
		var file bytes.Buffer
		_, err = job.WriteTo(&file)
		c.Must(err)
		b.stop()

		boottest.Start(c.Nodes...)
		c.AwaitHealthy()
		n.Want("+OK|", "FLUSHALL")
		restore := transfer.Import{Target: openTarget(n, c)}
		c.Must(restore.Run(c.T.Context(), transfer.NewStream("backup", &file, 0)))
		c.RestartAll()
		n.Want(bulk("before"), "GET phase")
		n.Want(fmt.Sprintf(":%d|", len(fillers)), "EXISTS "+strings.Join(fillers, " "))
		if b.check(func(w *write) bool { return !w.acked.Before(marked) }) == 0 {
			c.T.Error("no write was acknowledged")
		}
	})
}

// scriptedSource starts a server that answers PSYNC with that RDB file and replication stream.
func scriptedSource(c *boottest.Cluster, file []byte, stream string) endpoint.Topology {
	nl, err := c.Net.Listen(nodetest.AnyPort)
	c.Must(err)
	c.T.Cleanup(func() { nl.Close() })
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
			go serve(&nodetest.Client{TB: c.T, Conn: nc, Reader: bufio.NewReader(nc)})
		}
	}()
	source, err := endpoint.Endpoint{Addr: nl.Addr().String(), Dialer: c}.Discover(c.T.Context())
	c.Must(err)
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
// openTarget loses power twice: with the overdue key in a record of its own, and then in a snapshot.
func TestVirtualImportExtendsOverdueKey(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"appendfsync": "always"}, func(c *boottest.Cluster) {
		n, ctx, later := c.Nodes[0], c.T.Context(), time.Now().Add(time.Hour).UnixMilli()
		file := expiringKeys(time.Now().Add(-time.Second), "extended", "persisted", "overdue")
		source := scriptedSource(c, file, nodetest.Cmd(fmt.Sprint("PEXPIREAT extended ", later))+nodetest.Cmd("PERSIST persisted"))
		session, err := follow.Start(ctx, source, psync.Options{Follow: true, SpoolDir: c.T.TempDir()})
		c.Must(err)
		defer session.Close()
		target := openTarget(n, c)
		c.Must(target.SetImportMode(ctx, true))
		snapshot := transfer.Import{Target: target, KeepExpired: true}
		c.Must(snapshot.Run(ctx, session.Sources()...))

		c.RestartAll()
		n.Want("+OK|", "SAVE")
		c.RestartAll()
		n.Want(":3|", "EXISTS extended persisted overdue")

		cutOver := make(chan struct{})
		close(cutOver)
		c.Must(session.Run(follow.Options{Target: target}, cutOver))
		c.Must(target.SetImportMode(ctx, false))
		c.RestartAll()
		n.Want("*3|$1|v|$1|v|$-1|", "MGET extended persisted overdue")
		n.Want(fmt.Sprintf(":%d|", later), "PEXPIRETIME extended")
		n.Want(":-1|", "TTL persisted")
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
			boottest.Run(t, 3, boottest.Settings{"appendfsync": tc.fsync}, func(c *boottest.Cluster) {
				n, ctx := c.Nodes[2], c.T.Context()
				for round := range 2 {
					keys := make([]string, 1000)
					for i := range keys {
						keys[i] = fmt.Sprint(round, ":", i)
					}
					job := transfer.Import{Target: openTarget(n, c)}
					before, err := job.Target.Generation(ctx)
					c.Must(err)
					file := bytes.NewReader(expiringKeys(time.Now().Add(time.Hour), keys...))
					c.Must(job.Run(ctx, transfer.NewStream("file", file, 0)))
					boottest.CutPower(c.Nodes[:tc.victims]...)
					boottest.Start(c.Nodes...)
					after, err := job.Target.Generation(ctx)
					c.Must(err)
					c.AwaitHealthy()
					left := n.Do("EXISTS " + strings.Join(keys, " "))
					if lost := after.LostSince(before) || after.RolledBackSince(before); lost && !tc.mayLose || !lost && left != ":1000|" {
						c.T.Errorf("round %d: a loss is reported: %v, and EXISTS of 1000 keys is %s", round, lost, left)
					}
				}
			})
		})
	}
}
