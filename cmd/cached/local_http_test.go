package main

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// prepared is a local cluster that has not been started.
func prepared(t *testing.T, args string) (*local, error) {
	t.Helper()
	cfg, _, err := parseLocal(strings.Fields(args), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	l := &local{cfg: cfg, dir: t.TempDir()}
	return l, l.prepare()
}

func TestLocalCountsHTTPPortsUp(t *testing.T) {
	for _, c := range []struct{ args, env string }{{"--http-port 8000", "0"}, {"-- --http-port 8000", "0"}, {"", "8000"}, {"--http-port 8000 -- --http-port 9000 --http-bind *", "9500"}} {
		t.Setenv("RINGCACHE_HTTP_PORT", c.env)
		l, err := prepared(t, c.args)
		if err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
		for i, n := range l.nodes {
			if n.settings.HTTPPort != 8000+i || i > 0 && !slices.Contains(n.args, "--http-port="+strconv.Itoa(8000+i)) {
				t.Errorf("%+v: node %d has the port %d, by %v", c, i, n.settings.HTTPPort, n.args)
			}
		}
		if !strings.Contains(l.welcome(), " http://127.0.0.1:8000/\n") {
			t.Errorf("%+v: %s", c, l.welcome())
		}
	}
}

func TestLocalDefaultDashboard(t *testing.T) {
	for _, c := range []struct {
		args      string
		firstFree int
		want      string
	}{
		{"", 0, "127.0.0.1:7080"},
		{"--bind * --protected-mode no", 0, "127.0.0.1:7080"},
		{"", 7081, "127.0.0.1:7180"},
		{"", 65536, ""},
		{"--http-port 0", 0, ""},
		{"-- --http-port 0", 0, ""},
		{"--http-port 9000", 65536, "127.0.0.1:9000"},
	} {
		l, err := prepared(t, "--nodes 2 "+c.args)
		if err != nil {
			t.Fatal(err)
		}
		l.addDashboard(func(port int) bool { return port >= c.firstFree })
		node, _, err := config.Parse(l.nodes[0].args, "", "", io.Discard)
		if addrs, _ := node.HTTPAddrs(); err != nil || strings.Join(addrs, " ") != c.want {
			t.Errorf("%+v: the node serves HTTP at %q, %v", c, addrs, err)
		}
		if strings.Contains(l.welcome(), "http://"+c.want) != (c.want != "") {
			t.Errorf("%+v: %s", c, l.welcome())
		}
	}
}

func TestLocalWrongHTTPPort(t *testing.T) {
	for port, want := range map[string]string{
		"7002": "node 7000 would get 7002, which node 7002 needs", "12499": "node 7001 would get 12500", "16998": "node 7002 would get 17000",
		"65534": "node 7002: --http-port: argument must be between",
	} {
		if _, err := prepared(t, "--http-port "+port); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", port, err, want)
		}
	}
}

func TestLocalHTTPPortTaken(t *testing.T) {
	port := testenv.FreePorts(t, 6)
	l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port+4))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c := startLocal(t, "good", port, "--http-port", strconv.Itoa(port+3))
	c.ends(t, exitFailed)
	if got, want := c.stderr.String(), fmt.Sprintf("cached: already in use: %s; choose other ports with --http-port, or stop the process that uses them\n", l.Addr()); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
