package sentinel

import (
	"bufio"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/command/acl"
)

func TestNamedUsers(t *testing.T) {
	s, f := start(t, "secret")
	idle, subscriber := connect(t, s, false), connect(t, s, false)
	idle.want("AUTH data", "-WRONGPASS") // the cluster's default user does not apply
	idle.want("AUTH app secret", "-WRONGPASS")
	idle.want("HELLO 2 AUTH app pw", "sentinel")
	idle.want(askAddr, "-NOPERM")
	subscriber.want("AUTH app pw", "+OK")
	subscriber.want("SUBSCRIBE +switch-master", ":1")

	f.setUser(t, "off >pw +sentinel")
	s.UsersChanged()
	subscriber.expectClosed()
	idle.want(askAddr, "host-b")
	idle.want("AUTH app pw", "-WRONGPASS")
	f.users.Store(acl.FromPassword(""))
	s.UsersChanged()
	idle.expectClosed()
}

func TestClientList(t *testing.T) {
	s, _ := start(t, "")
	first, second := connect(t, s, false), connect(t, s, false)
	first.want("CLIENT SETNAME "+strings.Repeat("n", 2*maxName), "+OK")
	first.want("CLIENT SETINFO lib-name lib", "+OK")
	first.want("SUBSCRIBE a", ":1")
	second.want("CLIENT LIST TYPE pubsub", "name="+strings.Repeat("n", maxName)+" age=")
	second.want("CLIENT LIST ID 1", "lib-name=lib")
	second.want("CLIENT LIST", "cmd=client|list")
	second.want("CLIENT KILL ID 1", "not supported")
	second.want("COMMAND INFO client|list", "client|list :-2")
	second.want("COMMAND INFO"+strings.Repeat(" client", 60), "*60") // takes several flushes
	second.want("CLIENT REPLY SKIP\r\nCOMMAND INFO"+strings.Repeat(" client", 60)+"\r\nPING", "+PONG")
}

// reachedAt is a connection with another local address.
type reachedAt struct {
	net.Conn
	addr string
}

func (c reachedAt) LocalAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(c.addr))
}

func TestLoopbackIsNamedOnlyToLocalClients(t *testing.T) {
	for _, c := range []struct {
		announced, reached string
		replace            bool
		want               string
	}{
		{"127.0.0.1", "192.0.2.1:1", true, "192.0.2.1"},
		{"localhost", "[::ffff:192.0.2.1]:1", true, "192.0.2.1"},
		{"::1", "[2001:db8::1]:1", true, "2001:db8::1"},
		{"127.0.0.1", "[::1]:1", true, "127.0.0.1"},
		{"192.0.2.2", "192.0.2.1:1", true, "192.0.2.2"},
		{"localhost", "192.0.2.1:1", false, "localhost"},
	} {
		s, f := start(t, "")
		s.opt.ReplaceLoopback = c.replace
		before := f.Topology()
		moved := *before
		moved.Others = []*Node{{ID: "b", Host: c.announced, Client: Ports{Plain: 7001}, Sentinel: Ports{Plain: 26001}}}
		moved.Masters[0] = moved.Others[0]
		f.topology.Store(&moved)
		near, far := net.Pipe()
		s.admit(reachedAt{far, c.reached}, false)
		client := &testClient{t, near, bufio.NewReader(near)}
		client.want(askAddr, "*2 "+c.want+" 7001")
		client.want("SENTINEL MASTER mymaster", "ip "+c.want+" port 7001")
		client.want("SENTINEL SENTINELS mymaster", "ip "+c.want+" port 26001")
		client.want("INFO sentinel", "address="+c.want+":7001")
		if e := (change{before, &moved}).events([]string{"m"}, 0, false, s.connections()[0].route)[0]; e.text != "m host-b 7001 "+c.want+" 7001" {
			t.Errorf("%+v: the event is %q", c, e.text)
		}
		near.Close()
	}
}
