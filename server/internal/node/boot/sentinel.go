package boot

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/durable"
	"github.com/ringcache/ringcache/internal/ports"
	"github.com/ringcache/ringcache/internal/tlsconf"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/sentinel"
)

// sentinelFile is an empty file in the data directory of a node that last ran with a sentinel port. Any other node
// deletes it, so its name must not be one that users keep with Redis's files.
const sentinelFile = "ran-with-sentinel-port"

// withdrawPoll is how often a stopping node checks whether its Sentinel clients have another master.
const withdrawPoll = 5 * time.Millisecond

// sentinelPorts runs the node's sentinel, if it has one.
type sentinelPorts struct {
	member   *sentinel.Member
	settings *config.Store
	server   atomic.Pointer[sentinel.Server] // nil until serve
}

// sentinelPort is one of the two sentinel ports.
type sentinelPort struct {
	flag  string
	port  int
	isTLS bool
}

func sentinelPortsOf(cfg *config.Config) (list []sentinelPort) {
	for _, p := range []sentinelPort{{"--sentinel-port", cfg.SentinelPort, false}, {"--sentinel-tls-port", cfg.SentinelTLSPort, true}} {
		if p.port != 0 {
			list = append(list, p)
		}
	}
	return list
}

// awaitSentinelPorts waits until the ports are free. It runs before joining, so that a busy port causes no failover.
func awaitSentinelPorts(ctx context.Context, log *slog.Logger, settings *config.Store, dir *control.Dir, self ring.Node) (*sentinelPorts, error) {
	cfg := settings.Load()
	if err := checkImpliedMode(cfg, dir); err != nil {
		return nil, err
	}
	for _, p := range sentinelPortsOf(cfg) {
		if err := ports.Await(ctx, log, cfg.AddrsAt(p.port)); err != nil {
			return nil, fmt.Errorf("%s %d: %w", p.flag, p.port, err)
		}
	}
	return &sentinelPorts{member: sentinel.NewMember(self, settings), settings: settings}, nil
}

// checkImpliedMode refuses to switch an existing node to client-mode standalone without the user's consent.
func checkImpliedMode(cfg *config.Config, dir *control.Dir) error {
	path := filepath.Join(dir.Path(), sentinelFile)
	_, err := os.Stat(path)
	switch hadSentinel := !errors.Is(err, fs.ErrNotExist); {
	case hadSentinel == cfg.HasSentinel():
		return nil
	case hadSentinel:
		return os.Remove(path)
	case cfg.ModeImplied && dir.ClusterID() != "":
		return errors.New("a sentinel port needs --client-mode standalone, which would lock out cluster-aware clients that use " +
			"this node's client port: point any such clients at the shard port, and then set that mode")
	}
	return durable.WriteFile(path, nil)
}

// serve opens the ports. Call it once the client ports are open. The caller must call stop, even after an error.
func (p *sentinelPorts) serve(ctx context.Context, o *Options, n *runningNode, certs *tlsconf.Source) error {
	srv, log := n.server, n.log
	cfg := p.settings.Load()
	if !cfg.HasSentinel() {
		return nil
	}
	p.member.Attach(n.control)
	s := sentinel.New(sentinel.Options{
		Cluster: p.member, Names: cfg.MasterNames(), NodeTimeout: cfg.NodeTimeout.Std(), Log: log,
		RedisVersion: admin.CompatVersion, Version: o.Version, DisconnectClients: srv.DisconnectClients,
		Users: n.users.Users, ACLLog: srv.ACLLog(), ReplaceLoopback: !cfg.ChoosesAnnouncedHost(),
		Settings: func() sentinel.Settings {
			now := p.settings.Load()
			return sentinel.Settings{
				Password: now.SentinelPass, ExtraPassword: now.ExtraSentinelPassword(), MaxClients: srv.MaxSentinelClients(), Hold: now.Hold.Std(),
			}
		},
	})
	p.server.Store(s)
	n.users.Watch(s.UsersChanged)
	listen := func(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }
	if o.Network != nil {
		listen = o.Network.Listen
	}
	for _, port := range sentinelPortsOf(cfg) {
		var tlsConfig func() *tls.Config
		if port.isTLS {
			tlsConfig = certs.Clients
		}
		for _, addr := range cfg.AddrsAt(port.port) {
			var l net.Listener
			if err := ports.Listen(ctx, log, addr, func() (err error) { l, err = listen(addr); return err }); err != nil {
				return fmt.Errorf("%s %d: %w", port.flag, port.port, err)
			}
			s.Serve(l, tlsConfig)
			log.Info("serving as a sentinel", "addr", l.Addr().String(), "tls", port.isTLS)
		}
	}
	return nil
}

// refresh must be called after each lease renewal.
func (p *sentinelPorts) refresh() {
	if s := p.server.Load(); s != nil {
		s.Refresh()
	}
}

// stop calls closeClients, and only then lets the sentinels name another master: a client that is moved while it waits
// for replies repeats those commands. If aborted has ended, stop only closes the ports.
func (p *sentinelPorts) stop(aborted context.Context, closeClients func()) {
	s := p.server.Load()
	if s != nil {
		defer s.Close()
	}
	if aborted.Err() != nil {
		return
	}
	if s == nil {
		closeClients()
		return
	}
	p.member.HoldLookups()
	closeClients()
	p.member.Withdraw()
	ctx, cancel := context.WithTimeout(aborted, p.settings.Load().NodeTimeout.Std())
	defer cancel()
	for !p.member.Withdrawn() && ctx.Err() == nil {
		time.Sleep(withdrawPoll)
	}
}
