package boot

import (
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// shardOf returns the shardPort of a starting node whose default shard port is port.
func shardOf(t *testing.T, port int, dir string, bind ...string) *shardPort {
	t.Helper()
	cfg := config.Default()
	cfg.Port = port - config.ShardPortOffset
	if len(bind) > 0 {
		cfg.Bind = bind
	}
	d, err := control.OpenDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	return newShardPort(slog.New(slog.DiscardHandler), &cfg, d, &ring.Node{Addr: fmt.Sprintf("127.0.0.1:%d", cfg.Port)}, false)
}

func accepts(t *testing.T) func(string) (net.Addr, error) {
	return func(addr string) (net.Addr, error) {
		l, err := net.Listen("tcp", addr)
		if err != nil {
			return nil, err
		}
		t.Cleanup(func() { l.Close() })
		return l.Addr(), nil
	}
}

// TestShardPortInUse checks that a node runs without its shard port if another server has it. If an outgoing connection
// has it, the node opens and advertises it once it is free.
func TestShardPortInUse(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	p := shardOf(t, server.Addr().(*net.TCPAddr).Port, t.TempDir())
	p.listen(t.Context(), accepts(t))
	if got := p.advertised(); got != 0 {
		t.Errorf("another server has the port, and the node advertises port %d", got)
	}

	out, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}).Dial("tcp", server.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	port := out.LocalAddr().(*net.TCPAddr).Port
	p = shardOf(t, port, t.TempDir())
	done := make(chan struct{})
	go func() {
		p.listen(t.Context(), accepts(t))
		close(done)
	}()
	if got := p.advertised(); got != 0 {
		t.Errorf("a connection has the port, and the node advertises port %d", got)
	}
	if err := out.(*net.TCPConn).SetLinger(0); err != nil { // the port is free as soon as it is closed
		t.Fatal(err)
	}
	out.Close()
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Fatal("the port is free, and nobody listens")
	}
	if got := p.advertised(); got != port {
		t.Errorf("the port was free, and the node advertises port %d, not %d", got, port)
	}
}

// TestShardPortSkipped checks that the port stays closed if a peer needs it, or if the cluster predates shard ports.
func TestShardPortSkipped(t *testing.T) {
	port := testenv.FreePort(t) + config.ShardPortOffset
	id := strings.Repeat("a", 40)
	for name, c := range map[string]struct {
		peer, bind string
		want       int
	}{
		"a cluster on this machine":         {"127.0.0.1:1", "127.0.0.1", port},
		"another node's client port":        {fmt.Sprintf("127.0.0.1:%d", port+config.BusPortOffset), "127.0.0.1", 0},
		"another node's bus":                {fmt.Sprintf("127.0.0.1:%d", port), "127.0.0.1", 0},
		"that of a node of another machine": {fmt.Sprintf("127.0.0.2:%d", port), "127.0.0.1", port},
		"an old cluster of several":         {"127.0.0.1:1", "*", 0},
	} {
		dir := t.TempDir()
		for file, text := range map[string]string{
			"cluster.json": `{"cluster_id":"` + id + `","phase":"member"}`, "node.json": `{"id":"` + id + `"}`, "peers.json": `{"` + id + `":"` + c.peer + `"}`,
		} {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got := shardOf(t, port, dir, c.bind).advertised(); got != c.want {
			t.Errorf("%s: the node advertises port %d, want %d", name, got, c.want)
		}
	}
}

// TestShardPortHint checks that the error for a busy port hints at another node's shard port.
func TestShardPortHint(t *testing.T) {
	var node, shard net.Listener
	for node == nil {
		var err error
		if shard, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { shard.Close() })
		node, _ = net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", shard.Addr().(*net.TCPAddr).Port-config.ShardPortOffset))
	}
	_, inUse := net.Listen("tcp", shard.Addr().String())
	if got := withShardPortHint(inUse, shard.Addr().String()); !strings.Contains(got.Error(), "--shard-port") {
		t.Errorf("the error says %q", got)
	}
	node.Close()
	if got := withShardPortHint(inUse, shard.Addr().String()); strings.Contains(got.Error(), "--shard-port") {
		t.Errorf("no node is there, and the error says %q", got)
	}
}
