package clustertest

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"testing"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sys/unix"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring/control"
)

// capture records the packets that cross the switch of a test's own Network, which carries nothing else.
type capture struct {
	t                 *testing.T
	fd                int
	bus, clients, udp []byte
}

func startCapture(t *testing.T, w *Network) *capture {
	t.Helper()
	namespace, err := os.Open("/run/netns/" + w.name + "s")
	if err != nil {
		t.Fatal(err)
	}
	defer namespace.Close()
	c, opened := &capture{t: t}, make(chan error)
	go func() {
		// The thread returns to its namespace rather than exit, which would kill the nodes that it has started.
		runtime.LockOSThread()
		home, err := os.Open("/proc/thread-self/ns/net")
		if err == nil {
			defer home.Close()
			err = unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET)
		}
		if err == nil {
			all := binary.NativeEndian.Uint16([]byte{0, unix.ETH_P_ALL})
			c.fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, int(all))
			err = errors.Join(err, unix.Setns(int(home.Fd()), unix.CLONE_NEWNET))
		}
		if err == nil {
			runtime.UnlockOSThread()
		}
		opened <- err
	}()
	if err := <-opened; err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(c.fd) })
	if err := unix.SetsockoptInt(c.fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 128<<20); err != nil {
		t.Fatal(err)
	}
	return c
}

// drain sorts the packets that the kernel has queued, and fails if it has dropped any.
func (c *capture) drain() {
	c.t.Helper()
	const ipHeader, busPort = 20, nodePort + control.BusOffset
	for buf := make([]byte, 1<<17); ; {
		n, err := unix.Read(c.fd, buf)
		if errors.Is(err, unix.EAGAIN) {
			break
		} else if err != nil {
			c.t.Fatal(err)
		}
		switch p := buf[:n]; {
		case n < ipHeader+4 || p[0]>>4 != 4: // not IPv4
		case p[9] == unix.IPPROTO_UDP:
			c.udp = append(c.udp, p...)
		case binary.BigEndian.Uint16(p[ipHeader:]) == busPort || binary.BigEndian.Uint16(p[ipHeader+2:]) == busPort:
			c.bus = append(c.bus, p...)
		default:
			c.clients = append(c.clients, p...)
		}
	}
	if stats, err := unix.GetsockoptTpacketStats(c.fd, unix.SOL_PACKET, unix.PACKET_STATISTICS); err != nil || stats.Drops > 0 {
		c.t.Fatalf("the capture is incomplete: %+v, %v", stats, err)
	}
}

// shows reports whether traffic contains text, literally or in base64, as JSON encodes bytes.
func shows(traffic []byte, text string) bool {
	for skip := range 3 {
		part := text[skip:]
		if bytes.Contains(traffic, base64.StdEncoding.AppendEncode(nil, []byte(part[:len(part)/3*3]))) {
			return true
		}
	}
	return bytes.Contains(traffic, []byte(text))
}

// With tls-cluster yes and port 0, the network shows no key, value or password. The run without TLS proves that the
// capture would find each of them.
func TestTrafficIsEncrypted(t *testing.T) {
	parallel(t)
	for _, mode := range []string{"no", "yes"} {
		t.Run("tls-cluster="+mode, func(t *testing.T) {
			parallel(t)
			w := NewNetwork(t, 3)
			seen := startCapture(t, w)
			onBus, fromClients := sendMarkedTraffic(t, w, mode)
			Eventually(t, readyTimeout, "gossip", func() bool { seen.drain(); return len(seen.udp) > 0 })
			all := slices.Concat(seen.bus, seen.clients, seen.udp)
			hidden := []string{"of the test", "SourceNode"} // the cluster secret, and a field of gossip packets
			if mode == "yes" {
				onBus, fromClients, hidden = nil, nil, slices.Concat(hidden, onBus, fromClients)
			}
			expect := func(want bool, traffic []byte, texts []string) {
				for _, text := range texts {
					if shows(traffic, text) != want {
						t.Errorf("%q in %d bytes of traffic: want %v", text, len(traffic), want)
					}
				}
			}
			expect(true, seen.bus, onBus)
			expect(true, seen.clients, fromClients)
			expect(false, all, hidden)
		})
	}
}

// sendMarkedTraffic forms a cluster and uses each kind of bus connection. It returns texts that nodes have sent to each
// other, and others that only clients have sent.
func sendMarkedTraffic(t *testing.T, w *Network, mode string) (onBus, fromClients []string) {
	const password, userPassword, keys = "password-of-default", "password-of-alice", 30
	ctx, c := t.Context(), &Cluster{t: t}
	certs := testenv.NewCerts(t, w.addr(0).String(), w.addr(1).String(), w.addr(2).String())
	add := func(args ...string) *redis.Client {
		n := w.NewNode(append(args, "--tls-cluster", mode, "--requirepass", password)...)
		if mode == "yes" {
			n.TLS = certs
		}
		c.Nodes = append(c.Nodes, n)
		n.Start()
		c.WaitReady()
		return n.Client(func(o *redis.Options) { o.Password = password })
	}
	mark := func(text string) string {
		onBus = append(onBus, text)
		return text
	}
	cl := add()
	mustDo(t, cl, "set", mark("key-of-full-sync"), mark("value-of-full-sync"))
	add("--join", c.Nodes[0].Addr())
	other := add("--join", c.Nodes[0].Addr())

	read, tx := mark("key-of-forwarding"), cl.TxPipeline()
	for i := range keys { // some are on the client's node, and some are not
		mustDo(t, cl, "set", mark(fmt.Sprint(i, "key-of-replication")), mark(fmt.Sprint(i, "value-of-replication")))
		mustDo(t, cl, "get", fmt.Sprint(read, i))
		tx.Set(ctx, mark(fmt.Sprint(i, "key-of-transaction")), mark(fmt.Sprint(i, "value-of-transaction")), 0)
	}
	if _, err := tx.Exec(ctx); err != nil {
		t.Fatal(err)
	}
	sub := other.Subscribe(ctx, mark("name-of-the-channel"))
	defer sub.Close()
	_, subscribed := sub.ReceiveTimeout(ctx, replyTimeout)
	mustDo(t, cl, "publish", "name-of-the-channel", mark("text-of-the-message"))
	if _, err := sub.ReceiveTimeout(ctx, replyTimeout); err != nil || subscribed != nil {
		t.Fatal(subscribed, err)
	}
	mustDo(t, cl, "function", "load", "#!lua name=lib\nredis.register_function('f', function() return '"+mark("text-of-the-function")+"' end)")
	mustDo(t, other, "fcall", "f", 0)
	mustDo(t, other, "acl", "setuser", mark("name-of-the-user"), "on", ">"+userPassword)
	mark(fmt.Sprintf("%x", sha256.Sum256([]byte(userPassword))))
	return onBus, []string{password, userPassword}
}
