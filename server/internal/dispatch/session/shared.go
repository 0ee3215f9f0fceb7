package session

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/loglimit"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/migrate"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/internal/dispatch/settings"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/audit"
	"github.com/ringcache/ringcache/server/internal/observe/serial"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/push/pubsub"
	"github.com/ringcache/ringcache/server/internal/push/tracking"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/resp"
)

// Shared is the state common to the sessions of all event loops.
type Shared struct {
	Context      context.Context // cancelled when the server closes
	Go           func(func())    // starts a goroutine that the server awaits when it closes
	Migrations   *migrate.Runner
	Logger       *slog.Logger
	Table        *command.Table
	Replicator   *replicator.Replicator
	Settings     *atomic.Pointer[settings.Set]
	Loops        int
	Files        int64                // the process's open file limit; 0 = none
	HasSentinel  bool                 // sentinel ports need a share of Files
	LeaseUntil   func() time.Duration // returns when the node's lease expires, by clock.Mono
	HasShardPort func() bool          // whether this node advertises a shard port
	Level        func() int           // the protocol level that all nodes speak
	NodeIndex    func() int           // this node's index in the cluster map, for client IDs
	ACLLog       *acl.Log
	SlowLog      *slowlog.Log
	WakeAll      func() // makes every loop retry its parked commands; never blocks
	// StreamRDB takes a snapshot of the cluster, and calls send with its RDB file. It blocks.
	StreamRDB func(ctx context.Context, functionsOnly bool, send func(size int64, file io.WriterTo) error) error

	clients  atomic.Int64
	backlogs atomic.Int64 // sessions that have one
	ids      serial.Source
	unauth   unauthList
	fences   fences
	audit    audit.Log

	// Log lines that clients can cause, each at its own limited rate.
	logProtocol, logDisconnect, logIdle, logOutputLimit, logMemory, logBrowser, logAuthFailure, logUnauth, logMaxClients loglimit.Limiter
}

// Deps are the components of the same event loop that a Manager uses.
type Deps struct {
	Loop     *netloop.Loop
	Counters *stats.Counters
	Request  *request.Loop
	View     *ownership.View
	Proxy    *proxy.Proxy
	Executor *executor.Executor
	Router   *router.Router
	Broker   *broker.Loop
	Channels *pubsub.Subscriptions
	Tracking *tracking.Clients
}

// AddLoop initializes the Manager of an event loop.
func (sh *Shared) AddLoop(mgr *Manager, deps Deps) {
	mgr.shared, mgr.loop, mgr.counters, mgr.req, mgr.view, mgr.proxy, mgr.exec, mgr.router = sh, deps.Loop, deps.Counters, deps.Request, deps.View, deps.Proxy, deps.Executor, deps.Router
	mgr.broker, mgr.channels, mgr.tracking = deps.Broker, deps.Channels, deps.Tracking
	mgr.largeReplyAt = map[*command.Row]time.Duration{}
	mgr.modes = modeUpgrading // until BeginBatch has read the level
}

// Clients returns the number of connected clients.
func (sh *Shared) Clients() int64 { return sh.clients.Load() }

// File descriptors that clients may not use, so that the node can still reach its peers and its disk.
const (
	// ownFiles covers bus handshakes, the data directory, listeners, and connections about to be rejected.
	ownFiles = 384
	// handshakeFiles of them are for TLS handshakes when clients have all of theirs.
	handshakeFiles = 16
	// nodeFiles covers replication, events, Raft, gossip and RPCs with one peer. Proxy links add two per loop.
	nodeFiles = 10
	// sentinelShare is the divisor of the remaining descriptors that gives those of the sentinel ports.
	sentinelShare = 4
)

// MaxClients returns maxclients, reduced to what the open file limit allows in a cluster of that size.
func (sh *Shared) MaxClients(nodes int) int64 {
	return min(int64(sh.Settings.Load().MaxClients), sh.clientFiles(nodes))
}

// MaxHandshakes returns how many descriptors the connected clients leave for TLS handshakes.
func (sh *Shared) MaxHandshakes(nodes int) int {
	return int(max(handshakeFiles, sh.clientFiles(nodes)-sh.Clients()))
}

// clientFiles returns how many descriptors clients may use in a cluster of that size.
func (sh *Shared) clientFiles(nodes int) int64 { return sh.spareFiles(nodes) - sh.SentinelFiles(nodes) }

// SentinelFiles returns how many descriptors the sentinel ports may use. The share is fixed, because their clients may
// need no password, and must not displace others.
func (sh *Shared) SentinelFiles(nodes int) int64 {
	if !sh.HasSentinel {
		return 0
	}
	return sh.spareFiles(nodes) / sentinelShare
}

// spareFiles returns how many descriptors the node does not need for itself.
func (sh *Shared) spareFiles(nodes int) int64 {
	if sh.Files == 0 {
		return math.MaxInt32
	}
	kept := int64(ownFiles + max(0, nodes-1)*(nodeFiles+2*sh.Loops))
	return sh.Files - min(kept, sh.Files/2)
}

// LogMaxClients logs a warning if the open file limit allows fewer clients than maxclients.
func (sh *Shared) LogMaxClients() {
	if most, clients := sh.Settings.Load().MaxClients, sh.MaxClients(1); clients < int64(most) {
		sh.Logger.Warn("the open file limit (ulimit -n) allows fewer clients than maxclients", "maxclients", most, "clients", clients, "open_files", sh.Files)
	}
}

// NewConn creates the session of an accepted connection, or returns nil to reject it.
func (mgr *Manager) NewConn(c *netloop.Conn) netloop.Handler {
	sh := mgr.shared
	if mgr.shuttingDown {
		return nil // it was accepted just before the listener closed
	}
	mgr.counters.Count[stats.Connections]++
	if most := sh.MaxClients(len(mgr.view.Map.Nodes)); sh.clients.Add(1) > most && !sh.unauth.evictOldest() {
		sh.clients.Add(-1)
		mgr.counters.Count[stats.Rejected]++
		if suppressed, due := sh.logMaxClients.Allow(); due {
			sh.Logger.Warn("refusing clients: maxclients or the open file limit is reached", "most", most, "unlogged_before", suppressed)
		}
		c.Out = append(c.Out, "-"+resp.ErrMaxClients+"\r\n"...)
		return nil
	}
	ss := newSession(mgr, c, sh.ids.Next(time.Now(), sh.NodeIndex()))
	ss.setFlag(flagShard, c.Secondary())
	ss.loginInitially()
	c.User = ss
	return ss
}

// logLimited logs an event that this client caused, subject to the rate limit of line.
func (s *Session) logLimited(line *loglimit.Limiter, level slog.Level, text string, attrs ...slog.Attr) {
	suppressed, due := line.Allow()
	if !due {
		return
	}
	attrs = append(attrs, slog.String("client", s.c.RemoteAddr()), slog.Uint64("id", s.id), slog.Int64("unlogged_before", suppressed))
	s.mgr.shared.Logger.LogAttrs(s.mgr.shared.Context, level, text, attrs...)
}

var errBrowser = errors.New("the client is a browser")

// rejectUnknown rejects an unknown command or a wrong arity. Like Redis, it closes the connection on an HTTP request,
// whose body would otherwise run as inline commands (cross-protocol scripting).
func (s *Session) rejectUnknown(row *command.Row, args [][]byte) {
	if row == nil && fromBrowser(args[0]) {
		s.logLimited(&s.mgr.shared.logBrowser, slog.LevelWarn, "closing the connection of a browser or another HTTP client: a web page may be trying to reach this node's data")
		s.closing = true
		s.c.Close(errBrowser)
		return
	}
	if row == nil {
		s.reject(nil, s.mgr.shared.Table.UnknownError(args))
		return
	}
	text := s.mgr.shared.Table.CheckError(args)
	if s.txn.inMulti() && row.HasUnpairedKey(len(args)) {
		s.txn.multi.queueReply(request.ErrorReply(text))
		s.txn.replyQueued()
		return
	}
	s.reject(row, text)
}

// fromBrowser reports whether word starts a line of an HTTP request; every request has a Host header. TLS needs no
// check: its handshake has an early zero byte, after which no inline command is parsed.
func fromBrowser(word []byte) bool {
	return bytes.EqualFold(word, []byte("post")) || bytes.EqualFold(word, []byte("host:"))
}

// AuthFailed records a failed authentication. It logs only existing user names, because clients may send the password
// as the name, as for the URL redis://PASSWORD@HOST.
func (s *Session) AuthFailed(user string) {
	if s.mgr.users().Get(user) == nil {
		user = "unknown"
	}
	s.logDenial(acl.Denial{Reason: acl.ReasonAuth, Object: strings.ToUpper(s.row.Name)}, user)
	s.logLimited(&s.mgr.shared.logAuthFailure, slog.LevelWarn, "client authentication failed", slog.String("user", user))
}

// AuthFailed is never called, because AUTH and HELLO run on the event loop.
func (w *workerConn) AuthFailed(string) {}
