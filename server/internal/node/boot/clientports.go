package boot

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/ports"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/node"
)

// clientPorts opens the plain and TLS client ports with their shard ports, and changes them on CONFIG SET. As in Redis,
// closing a port leaves its connections open.
type clientPorts struct {
	log  *slog.Logger
	dir  *control.Dir
	self *ring.Node

	mu         sync.Mutex   // serializes opening and closing
	server     *node.Server // nil unless the node is serving
	plain, tls clientPort
}

// clientPort is a client port with its shard port.
type clientPort struct {
	isTLS               bool
	listen, listenShard func(addr string) (net.Addr, error)

	port       int // 0 = closed
	bound      []net.Addr
	shard      atomic.Pointer[shardPort] // read without clientPorts.mu
	closeShard func()                    // nil until the shard port has been started
}

// settings returns c with this port in the place of Port.
func (p *clientPort) settings(c *config.Config) *config.Config {
	if p.isTLS {
		return c.ForTLS()
	}
	return c
}

// awaitClientPorts waits until the ports are free. It runs before joining, so that a busy port causes no failover.
func awaitClientPorts(ctx context.Context, log *slog.Logger, cfg *config.Config, dir *control.Dir, self *ring.Node) (*clientPorts, error) {
	c := &clientPorts{log: log, dir: dir, self: self, tls: clientPort{isTLS: true}}
	for _, p := range c.both() {
		own := p.settings(cfg)
		if err := ports.Await(ctx, log, own.ListenAddrs()); err != nil {
			return nil, withShardPortHint(err, own.ListenAddrs()[0])
		}
		p.shard.Store(newShardPort(log, own, dir, self, p.isTLS))
	}
	return c, nil
}

func (c *clientPorts) both() [2]*clientPort { return [2]*clientPort{&c.plain, &c.tls} }

// report adds the ports to the node's report to the leader.
func (c *clientPorts) report(r *control.Report, now *config.Config) {
	r.ShardPort, r.ShardPortAssumed = c.plain.shard.Load().advertised(), now.ShardPortAssumed()
	r.TLSPorts = control.TLSPorts{Port: now.AdvertisedTLSPort(), ShardPort: c.tls.shard.Load().advertised(), Only: now.TLSOnly()}
}

// serve opens the ports and the Unix socket. The caller must call stop, even after an error.
func (c *clientPorts) serve(ctx context.Context, s *node.Server, network bus.Network, settings *config.Store, log *slog.Logger) error {
	settings.BeforeSet(func(now *config.Config, names []string) error {
		if !slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, "port") }) {
			return nil
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.server == nil {
			return errors.New("the node is not serving")
		}
		return c.apply(ctx, now, c.log, func(_ string, listen func() error) error { return listen() })
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.server = s
	c.plain.listen, c.plain.listenShard, c.tls.listen, c.tls.listenShard = s.ListenTCP, s.ListenShard, s.ListenTLS, s.ListenShardTLS
	if network != nil {
		c.plain.listen = func(addr string) (net.Addr, error) {
			nl, err := network.Listen(addr)
			if err != nil {
				return nil, err
			}
			return nl.Addr(), s.Components().Group.Serve(nl)
		}
		c.plain.listenShard = c.plain.listen
	}
	cfg := settings.Load()
	err := c.apply(ctx, cfg, log, func(addr string, listen func() error) error { return ports.Listen(ctx, log, addr, listen) })
	if err != nil || cfg.UnixSocket == "" {
		return err
	}
	if err := s.ListenUnix(cfg.UnixSocket, fs.FileMode(cfg.UnixSocketPerm)); err != nil {
		return err
	}
	log.Info("serving clients", "socket", cfg.UnixSocket)
	return nil
}

// apply opens all new ports before it closes any, so that a failure changes nothing. try decides whether to retry.
func (c *clientPorts) apply(ctx context.Context, cfg *config.Config, log *slog.Logger, try func(addr string, listen func() error) error) error {
	var opened [2][]net.Addr
	for i, p := range c.both() {
		if p.settings(cfg).Port == p.port {
			continue
		}
		for _, addr := range p.settings(cfg).ListenAddrs() {
			var bound net.Addr
			if err := try(addr, func() (err error) { bound, err = p.listen(addr); return err }); err != nil {
				c.server.CloseListeners(slices.Concat(opened[:]...))
				return fmt.Errorf("cannot open the client port: %w", err)
			}
			opened[i] = append(opened[i], bound)
		}
	}
	for i, p := range c.both() {
		own := p.settings(cfg)
		if own.Port != p.port {
			c.server.CloseListeners(p.bound)
			for _, addr := range p.bound {
				log.Info("closed a client port; its connections stay open", "addr", addr.String())
			}
			p.port, p.bound = own.Port, opened[i]
			for _, addr := range p.bound {
				log.Info("serving clients", "addr", addr.String(), "tls", p.isTLS)
			}
		}
		c.applyShard(ctx, p, own)
	}
	writeAddressFile(log, cfg)
	return nil
}

// applyShard opens or moves p's shard port in the background.
func (c *clientPorts) applyShard(ctx context.Context, p *clientPort, own *config.Config) {
	if p.closeShard != nil {
		if p.shard.Load().cfg.ShardPortFor(net.InterfaceAddrs) == own.ShardPortFor(net.InterfaceAddrs) {
			return
		}
		p.closeShard()
		p.shard.Store(newShardPort(c.log, own, c.dir, c.self, p.isTLS))
	}
	ctx, cancel := context.WithCancel(ctx)
	shard, bound := p.shard.Load(), make(chan []net.Addr, 1)
	go func() { bound <- shard.listen(ctx, p.listenShard) }()
	p.closeShard = func() {
		cancel()
		c.server.CloseListeners(<-bound)
	}
}

// stop ends the background work, and rejects further changes.
func (c *clientPorts) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.both() {
		if p.closeShard != nil {
			p.closeShard()
		}
	}
	c.server = nil
}

// Addrs are the addresses of a node, for the embedding program. TLS and HTTP may be empty.
type Addrs struct {
	Client    string // the base port, or else the Unix socket
	TLS, HTTP string
}

func clientAddrs(cfg *config.Config, advertised string) Addrs {
	a := Addrs{Client: advertised}
	if cfg.Base().Port == 0 {
		a.Client = cfg.UnixSocket
	}
	if host, _, _ := net.SplitHostPort(advertised); cfg.TLSPort != 0 {
		a.TLS = net.JoinHostPort(host, strconv.Itoa(cfg.AdvertisedTLSPort()))
	}
	if addrs, _ := cfg.HTTPAddrs(); len(addrs) > 0 { // awaitHTTPPort has already reported any error
		a.HTTP = addrs[0]
	}
	return a
}
