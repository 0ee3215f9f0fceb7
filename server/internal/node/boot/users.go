package boot

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/node/users"
)

const passwordSetting = "requirepass"

// openUsers reads the node's users. o.Config differs from settings in that its Dir has no default.
func openUsers(o *Options, settings *config.Store, dir *control.Dir, table *command.Table, log *slog.Logger) (*users.Service, error) {
	cfg := &o.Config
	opt := users.Options{
		Settings: settings, ClusterID: dir.ClusterID, NodeID: dir.NodeID(), Table: table, Log: log,
		Password: o.password, Restarted: o.restarted,
	}
	if cfg.ACLFile != "" {
		opt.ACLPath = cfg.Path(cfg.ACLFile)
	}
	if cfg.DropIn == config.Yes { // Redis has no bus, so its config files have no secret for one
		sealBus(settings, dir.HasPeers())
	}
	service, err := users.Open(opt)
	if errors.Is(err, users.ErrNeedsSecret) && sealBus(settings, dir.HasPeers()) {
		log.Warn("this node has ACL users but no cluster secret, so no other node can join it: to add nodes, restart it with --cluster-secret-file")
		return users.Open(opt)
	}
	return service, err
}

// startUsers gives the server its users, and keeps them up to date.
func startUsers(ctx context.Context, u *users.Service, s *node.Server, ctl *control.Plane, topics *rpc.Registry) (stop func()) {
	u.Start(users.Cluster{Catalog: ctl.Catalog(), Server: s, RPC: topics, Level: ctl.Level})
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { u.Run(ctx) })
	return func() {
		cancel()
		wg.Wait()
	}
}

// awaitUsers spares clients LOADING errors from a new node that was admitted during an election, and WRONGPASS for a
// password that is new in the files. It does not wait for a cluster that is down.
func awaitUsers(ctx context.Context, u *users.Service, nodeTimeout time.Duration) {
	select {
	case <-u.Ready():
	case <-ctx.Done():
	case <-time.After(nodeTimeout):
	}
}

// passwordTagBytes is enough to tell the passwords of a cluster's nodes apart.
const passwordTagBytes = 3

// passwordTag returns control.Report.PasswordTag, which only the leader gets. Like secretLabels, it is keyed with the
// cluster's hash key, which is nil until the node has a map. It is also stretched, as in a bus handshake.
func passwordTag(u *users.Service, keys bus.Keys, key *ring.HashKey) string {
	if key == nil || !u.Known() || u.DefinesDefault() {
		return ""
	}
	stretched := keys.Password()
	if stretched == nil {
		return "none"
	}
	mac := hmac.New(sha256.New, key[:])
	mac.Write(append([]byte("ringcache password tag 1"), stretched...))
	return hex.EncodeToString(mac.Sum(nil)[:passwordTagBytes])
}
