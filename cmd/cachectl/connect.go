package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/config"
)

// errAddress does not quote the value, which may be a password or a URL that contains one.
var errAddress = errors.New("-a (--addr) must be HOST:PORT, a port, an IP address, localhost or a redis[s]:// URL. " +
	"Unlike in redis-cli, -a is not the password: use --pass-file or RINGCACHE_REQUIREPASS")

// address completes the --addr value with the default host and port. Host names other than localhost need a port: a
// bare word may be a password, which must reach neither DNS nor an error message.
func address(given string, secure bool, stderr io.Writer) (string, error) {
	given = config.CutLineEnd(given)
	host, port := splitAddress(given)
	switch {
	case strings.HasPrefix(given, "unix:"):
		return given, nil
	case port == "" && (host == "" || host == "localhost" || net.ParseIP(host) != nil):
		port = defaultPort(secure, stderr)
	case !isPort(port) || strings.ContainsAny(host, "@/[] "):
		return "", errAddress
	}
	return net.JoinHostPort(cmp.Or(host, "127.0.0.1"), port), nil
}

// splitAddress splits HOST:PORT, :PORT, PORT or HOST. The missing part is "".
func splitAddress(addr string) (host, port string) {
	if isPort(addr) {
		return "", addr
	}
	if host, port, err := net.SplitHostPort(addr); err == nil {
		return host, port
	}
	return strings.Trim(addr, "[]"), ""
}

func isPort(text string) bool {
	n, err := strconv.ParseUint(text, 10, 16)
	return err == nil && n > 0 && len(text) <= len("65535")
}

// defaultPort returns the port of a node that was started in the same environment.
func defaultPort(secure bool, stderr io.Writer) string {
	if port := config.CutLineEnd(os.Getenv("RINGCACHE_TLS_PORT")); secure && isPort(port) {
		return port
	}
	const variable = "RINGCACHE_PORT"
	usual := cmp.Or(config.CutLineEnd(os.Getenv("RINGCACHE_DEFAULT_PORT")), "7000")
	port := config.CutLineEnd(os.Getenv(variable))
	if config.IsKubernetesServiceVar(variable, port) {
		fmt.Fprintf(stderr, "cachectl: ignoring %s, which Kubernetes set to a service address; using port %s\n", variable, usual)
		return usual
	}
	if port == "0" { // the node has only a TLS port
		port = config.CutLineEnd(os.Getenv("RINGCACHE_TLS_PORT"))
	}
	return cmp.Or(port, usual)
}

// withConn calls fn on a new connection, within requestTimeout.
func (e *env) withConn(ctx context.Context, fn func(context.Context, *client.Conn) error) error {
	return e.withConnTimeout(ctx, requestTimeout, fn)
}

func (e *env) withConnTimeout(ctx context.Context, timeout time.Duration, fn func(context.Context, *client.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c, err := client.Dial(ctx, e.addr, e.login)
	if err == nil {
		defer c.Close()
		err = fn(ctx, c)
	}
	return e.explainNetwork(e.addr, err)
}

// change is withConnTimeout for requests that change the cluster. Nodes log them with the connection's name.
func (e *env) change(timeout time.Duration, fn func(context.Context, *client.Conn) error) error {
	return e.withConnTimeout(e.ctx, timeout, func(ctx context.Context, c *client.Conn) error {
		if _, err := c.Do(ctx, "CLIENT", "SETNAME", "cachectl"); err != nil && !unsupported(err) && !strings.HasPrefix(errorReply(err), "NOPERM") {
			return err
		}
		return fn(ctx, c)
	})
}

// status fetches CLUSTER STATUS, with the nodes sorted by address.
func (e *env) status(ctx context.Context) (s *client.Status, err error) {
	err = e.withConn(ctx, func(ctx context.Context, c *client.Conn) error {
		s, err = c.Status(ctx)
		return err
	})
	if unsupported(err) {
		return nil, fmt.Errorf("%s is not a ringcache node%s: %w", e.addr, renameHint(err), err)
	}
	if err == nil { // nodes older than 0.3.0 sort by ID
		slices.SortStableFunc(s.Nodes, func(a, b client.NodeStatus) int { return compareAddrs(a.Addr, b.Addr) })
	}
	return s, err
}

// compareAddrs orders host names alphabetically, and then IP addresses and ports numerically.
func compareAddrs(a, b string) int {
	x, _ := netip.ParseAddrPort(a) // zero for a host name
	y, _ := netip.ParseAddrPort(b)
	return cmp.Or(x.Compare(y), cmp.Compare(a, b))
}

// viewTimeout allows for several rounds of RPCs between the nodes, some of which may time out.
const viewTimeout = 15 * time.Second

// fetchView fetches a cluster-wide view, and explains the error if the server does not support it.
func fetchView[V any](e *env, ask func(*client.Conn, context.Context) (V, error)) (view V, err error) {
	err = e.withConnTimeout(e.ctx, viewTimeout, func(ctx context.Context, c *client.Conn) error {
		view, err = ask(c, ctx)
		return err
	})
	return view, explainUnsupported(e.addr, err)
}

// view decodes the named view into result, and returns its JSON.
func (e *env) view(name string, query map[string]any, result any) (json.RawMessage, error) {
	return fetchView(e, func(c *client.Conn, ctx context.Context) (raw json.RawMessage, err error) {
		if err = c.View(ctx, name, query, &raw); err == nil {
			err = json.Unmarshal(raw, result)
		}
		return raw, err
	})
}

// showMissing lists the nodes that are missing from a view: below the result on a terminal, and otherwise on stderr.
func (e *env) showMissing(missing []client.Silent) {
	for _, m := range missing {
		text := "no data from " + m.Node + ": " + withoutPrefixes(m.Error)
		if e.tty && !e.json {
			fmt.Fprintln(e.stdout, e.paint(yellow, text))
		} else {
			fmt.Fprintln(e.stderr, "cachectl:", plain(text))
		}
	}
}
