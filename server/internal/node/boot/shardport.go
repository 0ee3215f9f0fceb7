package boot

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"sync/atomic"
	"syscall"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/ports"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

const noShardPort = "no shard port: cluster-aware clients will use the client port, where DBSIZE, KEYS and SCAN cover the whole cluster"

// shardPort is the node's second client port, to which cluster-aware clients are sent (see docs/internals/design.md).
// The node can serve without it, so nothing waits for it.
type shardPort struct {
	log  *slog.Logger
	cfg  *config.Config
	port int         // 0 = disabled
	open atomic.Bool // clients can connect there, or will be able to as soon as the node serves
}

// newShardPort checks whether the port is free. If so, the node reports it from the beginning. Otherwise clients that
// ask for the cluster's map early would be told another port first.
func newShardPort(log *slog.Logger, cfg *config.Config, dir *control.Dir, self *ring.Node, isTLS bool) *shardPort {
	if isTLS {
		log = log.With("tls", true)
	}
	p := &shardPort{log: log, cfg: cfg, port: cfg.ShardPortFor(net.InterfaceAddrs)}
	host, _, _ := net.SplitHostPort(self.Addr)
	switch {
	case cfg.Port == 0:
		return p
	case p.port == 0:
		log.Info(noShardPort)
		return p
	case !isTLS && cfg.ShardPortAssumed() && dir.ClusterID() != "" && !dir.AdvertisesShardPorts():
		log.Info(noShardPort+". The cluster predates shard ports, so a firewall may block this one: to enable it, set --shard-port PORT on every node", "port", p.port)
		p.port = 0
		return p
	case !cfg.HasExplicitShardPort() && dir.PeerUsesPort(host, p.port):
		log.Warn(noShardPort+". Another node uses this port: choose a different one with --shard-port", "port", p.port)
		p.port = 0
		return p
	}
	for _, addr := range cfg.AddrsAt(p.port) {
		if ports.Probe(addr) != nil {
			return p
		}
	}
	p.open.Store(true)
	return p
}

// advertised returns the port to report to the cluster, or 0 if it is not open.
func (p *shardPort) advertised() int {
	if p.open.Load() {
		return p.port
	}
	return 0
}

// listen opens the port by calling accept. If an outgoing connection occupies the port, it waits for that to close.
func (p *shardPort) listen(ctx context.Context, accept func(addr string) (net.Addr, error)) (bound []net.Addr) {
	if p.port == 0 {
		return nil
	}
	for _, addr := range p.cfg.AddrsAt(p.port) {
		err := ports.Listen(ctx, p.log, addr, func() error {
			at, err := accept(addr)
			if err != nil {
				p.open.Store(false)
				return err
			}
			bound = append(bound, at)
			return nil
		})
		if err != nil {
			if ctx.Err() == nil {
				p.log.Warn(noShardPort+". Choose a free port with --shard-port", "err", err)
			}
			return bound
		}
	}
	p.open.Store(true)
	return bound
}

// withShardPortHint adds a hint to an EADDRINUSE error if the port may be another local node's shard port.
func withShardPortHint(err error, addr string) error {
	host, _, _ := net.SplitHostPort(addr)
	other := int(ports.Of(addr)) - config.ShardPortOffset
	if !errors.Is(err, syscall.EADDRINUSE) || other < 1 || ports.Available(net.JoinHostPort(host, strconv.Itoa(other))) {
		return err
	}
	return fmt.Errorf("%w: it may be the shard port of the node at port %d; choose another --port, or change that node's --shard-port", err, other)
}
