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
func newShardPort(log *slog.Logger, cfg *config.Config, dir *control.Dir, self *ring.Node) *shardPort {
	p := &shardPort{log: log, cfg: cfg, port: cfg.ShardPortFor(net.InterfaceAddrs)}
	host, _, _ := net.SplitHostPort(self.Addr)
	const instead = "no shard port: cluster-aware clients are sent to the client port, and count the keys of all nodes there"
	switch {
	case p.port == 0:
		log.Info(instead)
		return p
	case cfg.ShardPortAssumed() && dir.ClusterID() != "" && !dir.AdvertisesShardPorts():
		log.Info(instead+". The cluster is older than shard ports, and a firewall may be closed there: --shard-port with a number, at each node, opens one", "port", p.port)
		p.port = 0
		return p
	case !cfg.HasExplicitShardPort() && dir.PeerUsesPort(host, p.port):
		log.Warn(instead+". Another node of the cluster needs it: --shard-port chooses another", "port", p.port)
		p.port = 0
		return p
	}
	for _, addr := range cfg.AddrsAt(p.port) {
		l, err := net.Listen("tcp", addr)
		if err != nil {
			return p
		}
		l.Close()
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
func (p *shardPort) listen(ctx context.Context, accept func(addr string) (net.Addr, error)) {
	if p.port == 0 {
		return
	}
	for _, addr := range p.cfg.AddrsAt(p.port) {
		err := ports.Listen(ctx, p.log, addr, func() error {
			_, err := accept(addr)
			if err != nil {
				p.open.Store(false)
			}
			return err
		})
		if err != nil {
			if ctx.Err() == nil {
				p.log.Warn("no shard port: cluster-aware clients count the keys of all nodes at this one; --shard-port chooses another port", "err", err)
			}
			return
		}
	}
	p.open.Store(true)
}

// withShardPortHint adds a hint to an EADDRINUSE error if the port may be another local node's shard port.
func withShardPortHint(err error, addr string) error {
	host, _, _ := net.SplitHostPort(addr)
	other := int(ports.Of(addr)) - config.ShardPortOffset
	if !errors.Is(err, syscall.EADDRINUSE) || other < 1 || ports.Available(net.JoinHostPort(host, strconv.Itoa(other))) {
		return err
	}
	return fmt.Errorf("%w: it may be the shard port of the node at port %d, which --shard-port gives another one", err, other)
}
