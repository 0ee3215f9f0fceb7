package session

import (
	"net/netip"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/push/broker"
)

// ID returns the value of CLIENT ID.
func (s *Session) ID() uint64 { return s.id }

// DB returns the selected database.
func (s *Session) DB() int { return s.caller.DB }

// SetDB selects a database.
func (s *Session) SetDB(db int) { s.caller.DB = db }

// Authenticated reports whether the client has authenticated, or does not need to.
func (s *Session) Authenticated() bool { return s.authed }

// SetAsking does nothing, because no node ever replies with ASK.
func (s *Session) SetAsking() {}

// CloseAfterReply ends the session after the reply to the running command.
func (s *Session) CloseAfterReply() { s.ending = true }

func (s *Session) info() *sessionInfo {
	if s.more == nil {
		s.more = &sessionInfo{}
	}
	return s.more
}

// Name returns the name set by CLIENT SETNAME, or "".
func (s *Session) Name() string {
	if s.more == nil {
		return ""
	}
	return s.more.name
}

// SetName names the connection.
func (s *Session) SetName(name string) { s.info().name = name }

// SetLib records the name and version of the client library.
func (s *Session) SetLib(name, ver string) {
	s.info().libName, s.info().libVer = name, ver
}

// SetProto selects RESP2 or RESP3.
func (s *Session) SetProto(proto int) {
	s.caller.Proto = uint8(proto)
	s.l.own.Ctx.Out.Proto = proto // the reply to HELLO itself is already in the new protocol
}

// User returns the name of the authenticated user.
func (s *Session) User() string {
	if s.more == nil || s.more.user == "" {
		return "default"
	}
	return s.more.user
}

// SetAuthenticated marks the session as authenticated as user.
func (s *Session) SetAuthenticated(user string) {
	s.info().user = user
	s.authed = true
	s.setLimits()
}

// SetReplyMode implements CLIENT REPLY.
func (s *Session) SetReplyMode(m command.ReplyMode) {
	if m == command.ReplySkip && s.mode == command.ReplyOff {
		return // SKIP would turn replies back on after the next command
	}
	s.mode, s.modeSet = m, true
}

func (s *Session) setFlag(f sessionFlags, on bool) {
	if on {
		s.flags |= f
	} else {
		s.flags &^= f
	}
}

// SetReadOnly allows or forbids reads from replicas.
func (s *Session) SetReadOnly(on bool) { s.setFlag(flagReadOnly, on) }

// SetNoEvict implements CLIENT NO-EVICT.
func (s *Session) SetNoEvict(on bool) { s.setFlag(flagNoEvict, on) }

// SetNoTouch implements CLIENT NO-TOUCH.
func (s *Session) SetNoTouch(on bool) { s.caller.NoTouch = on }

// Reset restores the state of a new connection. multiState.transact has already ended any transaction.
func (s *Session) Reset() {
	s.caller, s.flags = command.Caller{Proto: s.caller.Proto}, s.flags&flagShard
	s.subs.leaveChannels()
	s.subs.stopTracking()
	if s.mode != command.ReplySkip { // as in Redis, SKIP still applies to the reply to RESET
		s.mode = command.ReplyOn
	}
	s.SetProto(2)
	if s.more != nil {
		s.more.name, s.more.user = "", ""
	}
	s.authed = s.l.node.Settings.Load().RequirePass == ""
	s.setLimits()
}

// Info returns the session's entry in CLIENT LIST.
func (s *Session) Info() command.ClientInfo {
	now := s.l.ev.Now()
	ci := command.ClientInfo{
		ID: s.id, Addr: s.c.RemoteAddr(), LAddr: s.c.LocalAddr(), FD: s.c.FD(), Name: s.Name(),
		AgeSec: (now - s.created) / 1000, IdleSec: (now - s.flow.active) / 1000, DB: s.caller.DB,
		QBuf: s.held(), OMem: s.c.Backlog() + s.out.bytes + s.pushes.bytes, TotMem: s.memory(), Events: "r", User: s.User(), Proto: int(s.caller.Proto),
		NoEvict: s.flags&flagNoEvict != 0, NoTouch: s.caller.NoTouch, Type: "normal", Shard: s.ShardScoped(), Flags: s.flagLetters(),
	}
	if ci.Redirect = command.Redirect(s.Tracker()) + 1; s.subs.subscribed() {
		sub := s.subs.listens.subscriber
		ci.Type, ci.Sub, ci.PSub, ci.SSub = "pubsub", sub.Count(broker.Channel), sub.Count(broker.Pattern), sub.Count(broker.Shard)
	}
	if s.c.Backlog() > 0 {
		ci.Events = "rw"
	}
	if s.txn.multi != nil {
		ci.Watched = len(s.txn.multi.names)
	}
	if s.txn.inMulti() {
		ci.InMulti, ci.Queued, ci.MultiMem = true, s.txn.multi.queue.Len()+len(s.txn.multi.apart), s.txn.multi.bytes()
	}
	if s.row != nil {
		ci.Cmd = s.row.FullName()
	}
	if s.more != nil {
		ci.LibName, ci.LibVer = s.more.libName, s.more.libVer
	}
	return ci
}

func (s *Session) flagLetters() string {
	f := ""
	if s.monitor.monitors() {
		f += "O"
	}
	if s.subs.subscribed() {
		f += "P"
	}
	if s.txn.inMulti() {
		f += "x"
	}
	if s.parked.why != notParked || s.waits() {
		f += "b"
	}
	if t := s.Tracker(); t != nil {
		if f += "t"; t.Broken {
			f += "R"
		}
		if t.Bcast {
			f += "B"
		}
	}
	if s.c.IsUnix() {
		f += "U"
	}
	if s.flags&flagReadOnly != 0 {
		f += "r"
	}
	if f == "" {
		return "N"
	}
	return f
}

// ErrDebug is the error for a client that may not run DEBUG.
const ErrDebug = `ERR DEBUG command not allowed. If the enable-debug-command option is set to "local", you can run it from a local connection, ` +
	`otherwise you need to set this option in the configuration file, and then restart the server.`

// mayDebug reports whether enable-debug-command admits this client.
func (s *Session) mayDebug() bool {
	switch s.l.view.Settings.Debug {
	case "yes":
		return true
	case "no":
		return false
	}
	return s.c.IsUnix() || isLocal(s.c.RemoteAddr())
}

// isLocal reports whether addr (host:port) is a loopback address.
func isLocal(addr string) bool {
	peer, err := netip.ParseAddrPort(addr)
	return err == nil && peer.Addr().Unmap().IsLoopback()
}

// sessionBytes is the approximate memory of an idle session and its connection.
const sessionBytes = 768

// memory returns the approximate size of the session, in bytes.
func (s *Session) memory() int {
	n := sessionBytes + s.held() + s.c.Backlog() + s.out.bytes + cap(s.out.ring)*40 + s.txn.multi.bytes() + s.pushes.bytes
	if s.subs.listens != nil {
		n += s.subs.listens.subscriber.Bytes()
	}
	return n
}

// workerConn is the command.Conn of a command on a worker. Getters return a snapshot from the start of the command.
// Setters are posted to the event loop, and take effect before the reply is sent.
type farConn struct {
	s     *Session
	info  command.ClientInfo
	authd bool
}

func newFarConn(s *Session) command.Conn { return &farConn{s: s, info: s.Info(), authd: s.authed} }

func (f *farConn) post(fn func()) { f.s.l.ev.PostWait(f.s.l.node.Context, fn) }

func (f *farConn) ID() uint64                       { return f.info.ID }
func (f *farConn) Name() string                     { return f.info.Name }
func (f *farConn) SetName(name string)              { f.post(func() { f.s.SetName(name) }) }
func (f *farConn) SetLib(name, ver string)          { f.post(func() { f.s.SetLib(name, ver) }) }
func (f *farConn) DB() int                          { return f.info.DB }
func (f *farConn) SetDB(db int)                     { f.post(func() { f.s.SetDB(db) }) }
func (f *farConn) SetProto(proto int)               { f.post(func() { f.s.caller.Proto = uint8(proto) }) }
func (f *farConn) User() string                     { return f.info.User }
func (f *farConn) Authenticated() bool              { return f.authd }
func (f *farConn) SetAuthenticated(user string)     { f.post(func() { f.s.SetAuthenticated(user) }) }
func (f *farConn) SetReplyMode(m command.ReplyMode) { f.post(func() { f.s.SetReplyMode(m) }) }
func (f *farConn) SetReadOnly(on bool)              { f.post(func() { f.s.SetReadOnly(on) }) }
func (f *farConn) SetAsking()                       {}
func (f *farConn) SetNoEvict(on bool)               { f.post(func() { f.s.SetNoEvict(on) }) }
func (f *farConn) SetNoTouch(on bool)               { f.post(func() { f.s.SetNoTouch(on) }) }
func (f *farConn) CloseAfterReply()                 { f.post(func() { f.s.ending = true }) }
func (f *farConn) Reset()                           { f.post(f.s.Reset) }
func (f *farConn) Info() command.ClientInfo         { return f.info }
