package clustertest

import (
	"io"
	"net"
	"net/http"
	"strconv"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// UseHTTP gives the node a free HTTP port, from its next start on. [Options.HTTP] does that for all nodes of a cluster.
func (n *Node) UseHTTP() { n.HTTPPort = testenv.FreePort(n.t) }

func (n *Node) httpArgs() []string {
	if n.HTTPPort == 0 {
		return nil
	}
	return []string{"--http-port", strconv.Itoa(n.HTTPPort)}
}

// HTTPAddr returns the address of the node's HTTP port.
func (n *Node) HTTPAddr() string { return net.JoinHostPort(n.host, strconv.Itoa(n.HTTPPort)) }

// URL returns the URL of a path, such as "/metrics", on the node's HTTP port.
func (n *Node) URL(path string) string { return "http://" + n.HTTPAddr() + path }

// Get fetches path over a new HTTP connection. On failure it returns status 0 and the error text.
func (n *Node) Get(path string) (status int, body string) {
	c := http.Client{Timeout: replyTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := c.Get(n.URL(path))
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(text)
}
