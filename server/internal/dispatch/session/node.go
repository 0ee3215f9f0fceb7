package session

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/seldom"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/internal/dispatch/settings"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/serial"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/push/pubsub"
	"github.com/ringcache/ringcache/server/internal/push/tracking"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/resp"
)

// Shared is what the sessions of all loops have in common.
type Shared struct {
	Context    context.Context // ends when the server closes
	Logger     *slog.Logger
	Table      *command.Table
	Copies     *replicator.Replicator
	Settings   *atomic.Pointer[settings.Set]
	Loops      int
	Files      int64                // that the process may have open; 0 = any number
	LeaseUntil func() time.Duration // on the clock of clock.Mono
	HasShard   func() bool          // whether this node has told of a shard port
	Level      func() int           // the protocol level that all nodes speak
	Place      func() int           // of this node in the map, for ids
	Slow       *slowlog.Log
	WakeAll    func() // has every loop retry its parked commands; it never waits

	wait      *command.Row // WAIT, for questions about replicas
	clients   atomic.Int64
	ids       serial.Source
	strangers strangers
	fences    fences

	// Log lines that clients can cause, each at its own limited rate.
	broken, left, idle, unread, browser, denied, strange, full seldom.Line
}

// Rooms are the parts of an event loop that its sessions use.
type Rooms struct {
	Events   *netloop.Loop
	Usage    *stats.Counters
	Request  *request.Loop
	Serving  *ownership.View
	Links    *proxy.Proxy
	Owner    *executor.Executor
	Router   *router.Router
	News     *broker.Loop
	Channels *pubsub.Subscriptions
	Tracking *tracking.Clients
}

// AddLoop has an event loop take clients, and connections of other nodes.
func (d *Shared) AddLoop(l *Manager, r Rooms) {
	if d.wait == nil {
		d.wait = d.Table.Lookup([][]byte{awaitName})
	}
	l.node, l.ev, l.usage, l.req, l.view, l.links, l.own, l.router = d, r.Events, r.Usage, r.Request, r.Serving, r.Links, r.Owner, r.Router
	l.news, l.channels, l.tracking = r.News, r.Channels, r.Tracking
}

// Clients is how many are connected.
func (d *Shared) Clients() int64 { return d.clients.Load() }

// Open files that clients leave to others: without them a node could neither reach the others nor write to its disk.
const (
	// ownFiles are for the bus while connections to it prove themselves, the data directory, listeners, and connections on their way to be refused.
	ownFiles = 384
	// nodeFiles are for streams, news, Raft, gossip and control calls with one other node. Its proxy links come on top: one a loop, each way.
	nodeFiles = 10
)

// MaxClients is how many clients there may be at a time, in a cluster of so many nodes.
func (d *Shared) MaxClients(nodes int) int64 {
	most := int64(d.Settings.Load().MaxClients)
	if d.Files == 0 {
		return most
	}
	kept := int64(ownFiles + max(0, nodes-1)*(nodeFiles+2*d.Loops))
	return min(most, d.Files-min(kept, d.Files/2))
}

// LogMaxClients logs that there may be fewer clients than maxclients says, where that is so.
func (d *Shared) LogMaxClients() {
	if most, clients := d.Settings.Load().MaxClients, d.MaxClients(1); clients < int64(most) {
		d.Logger.Warn("the limit of open files (ulimit -n) allows fewer clients than maxclients", "maxclients", most, "clients", clients, "open_files", d.Files)
	}
}

// NewConn makes the session of an accepted connection, or refuses it.
func (l *Manager) NewConn(c *netloop.Conn) netloop.Handler {
	d := l.node
	if l.ending {
		return nil // it was accepted just before the listener closed
	}
	l.usage.Count[stats.Connections]++
	if most := d.MaxClients(len(l.view.Map.Nodes)); d.clients.Add(1) > most && !d.strangers.makeRoom() {
		d.clients.Add(-1)
		l.usage.Count[stats.Rejected]++
		if leftOut, due := d.full.Due(); due {
			d.Logger.Warn("refusing clients: there are as many as may be, by maxclients and by the limit of open files", "most", most, "unlogged_before", leftOut)
		}
		c.Out = append(c.Out, "-"+resp.ErrMaxClients+"\r\n"...)
		return nil
	}
	ss := newSession(l, c, d.ids.Next(time.Now(), d.Place()))
	ss.setFlag(flagShard, c.Side())
	ss.authed = d.Settings.Load().RequirePass == ""
	ss.setLimits()
	c.User = ss
	return ss
}

// tell logs what a client has caused, unless that kind of line has just been written.
func (s *Session) tell(line *seldom.Line, level slog.Level, text string, attrs ...slog.Attr) {
	leftOut, due := line.Due()
	if !due {
		return
	}
	attrs = append(attrs, slog.String("client", s.c.RemoteAddr()), slog.Uint64("id", s.id), slog.Int64("unlogged_before", leftOut))
	s.l.node.Logger.LogAttrs(s.l.node.Context, level, text, attrs...)
}

var errBrowser = errors.New("server: the client is a browser")

// unknown answers a command that is none, or has the wrong number of arguments. A web page can have its reader's browser send a request to any
// address, this node's among them, and its body would be run line by line. So nothing is run behind a line of such a request, as in Redis.
func (s *Session) unknown(row *command.Row, args [][]byte) {
	if row == nil && fromBrowser(args[0]) {
		s.tell(&s.l.node.browser, slog.LevelWarn, "closing the connection of a browser or another HTTP client: a web page may be trying to reach this node's data")
		s.ending = true
		s.c.Close(errBrowser)
		return
	}
	text := s.l.node.Table.CheckError(args)
	if s.txn.inMulti() && row != nil && row.LacksPair(len(args)) {
		s.txn.multi.setAnswered(request.ErrorReply(text))
		s.txn.answerQueued()
		return
	}
	s.reject(row, text)
}

// fromBrowser reports whether a line of a browser's request begins with this word: every request has a Host. A TLS handshake needs no such word: it has
// a zero byte early, behind which no inline command is found.
func fromBrowser(word []byte) bool {
	return bytes.EqualFold(word, []byte("post")) || bytes.EqualFold(word, []byte("host:"))
}

// Denied notes a login that has failed. The log shows only a name that a user has: another may be a password, which clients send in its place
// for a URL such as redis://PASSWORD@HOST.
func (s *Session) Denied(user string) {
	s.l.usage.Count[stats.Denied]++
	if user != command.DefaultUser {
		user = "unknown"
	}
	s.tell(&s.l.node.denied, slog.LevelWarn, "a client has failed to log in", slog.String("user", user))
}

// Denied is never called: the commands that log in run on the loop.
func (f *farConn) Denied(string) {}
