package session

import (
	"net/netip"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/push/broker"
)

// ID returns the value of CLIENT ID.
func (s *Session) ID() uint64 { return s.id }

// SetDB selects a database.
func (s *Session) SetDB(db int) { s.caller.DB = db }

// Authenticated reports whether the client has authenticated, or does not need to.
func (s *Session) Authenticated() bool { return s.authed }

// SetAsking does nothing, because no node ever replies with ASK.
func (s *Session) SetAsking() {}

// CloseAfterReply ends the session after the reply to the running command.
func (s *Session) CloseAfterReply() { s.closing = true }

func (s *Session) info() *sessionInfo {
	if s.details == nil {
		s.details = &sessionInfo{}
	}
	return s.details
}

// Name returns the name set by CLIENT SETNAME, or "".
func (s *Session) Name() string {
	if s.details == nil {
		return ""
	}
	return s.details.name
}

// SetName names the connection.
func (s *Session) SetName(name string) { s.info().name = name }

// SetLib records the name and version of the client library.
func (s *Session) SetLib(name, ver string) {
	s.info().libName, s.info().libVer = name, ver
	s.caller.ExtendedInfo = command.TakesExtendedInfo(name, ver)
}

// SetCapa implements CLIENT CAPA. As in Valkey, RESET keeps the capabilities.
func (s *Session) SetCapa(letters string) { s.info().capa = letters }

// SetProto selects RESP2 or RESP3.
func (s *Session) SetProto(proto int) {
	s.caller.Proto = uint8(proto)
	s.mgr.exec.Ctx.Out.Proto = proto // the reply to HELLO itself is already in the new protocol
}

// User returns the name of the authenticated user.
func (s *Session) User() string { return s.caller.User.Name() }

// SetAuthenticated marks the session as authenticated as user.
func (s *Session) SetAuthenticated(user *acl.User) { s.login(user, true) }

// SetReplyMode implements CLIENT REPLY.
func (s *Session) SetReplyMode(m command.ReplyMode) {
	if m == command.ReplySkip && s.replyMode == command.ReplyOff {
		return // SKIP would turn replies back on after the next command
	}
	s.replyMode, s.replyModeSet = m, true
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

// SetImporter implements CLIENT IMPORT-SOURCE.
func (s *Session) SetImporter(on bool) { s.caller.Importer = on }

// Reset restores the state of a new connection. multiState.transact has already ended any transaction.
func (s *Session) Reset() {
	s.caller, s.flags = command.Caller{Proto: s.caller.Proto}, s.flags&(flagShard|flagUnsynced|flagMayHaveLost|flagInProcess)
	s.subs.leaveChannels()
	s.subs.stopTracking()
	if s.replyMode != command.ReplySkip { // as in Redis, SKIP still applies to the reply to RESET
		s.replyMode = command.ReplyOn
	}
	s.SetProto(2)
	if s.details != nil {
		s.details.name = ""
	}
	s.loginInitially()
}

// Info returns the session's entry in CLIENT LIST.
func (s *Session) Info() command.ClientInfo {
	now := s.mgr.loop.Now()
	ci := command.ClientInfo{
		ID: s.id, Addr: s.c.RemoteAddr(), LAddr: s.c.LocalAddr(), FD: s.c.FD(), Name: s.Name(),
		AgeSec: (now - s.created) / 1000, IdleSec: (now - s.flow.active) / 1000, DB: s.caller.DB,
		QBuf: s.inputBytes(), OMem: s.c.Backlog() + s.out.bytes + s.pushes.bytes, TotMem: s.memory(),
		Events: "r", User: s.User(), Proto: int(s.caller.Proto),
		NoEvict: s.flags&flagNoEvict != 0, NoTouch: s.caller.NoTouch, Type: "normal", Shard: s.ShardScoped(), TLS: s.c.IsTLS(), Flags: s.flagLetters(),
	}
	if ci.Redirect = command.Redirect(s.Tracker()) + 1; s.subs.subscribed() {
		sub := s.subs.state.subscriber
		ci.Type, ci.Sub, ci.PSub, ci.SSub = "pubsub", sub.Count(broker.Channel), sub.Count(broker.Pattern), sub.Count(broker.Shard)
	}
	if s.c.Backlog() > 0 {
		ci.Events = "rw"
	}
	if s.txn.multi != nil {
		ci.Watched = len(s.txn.multi.names)
	}
	if s.txn.inMulti() {
		ci.InMulti, ci.Queued, ci.MultiMem = true, s.txn.multi.queue.Len()+len(s.txn.multi.local), s.txn.multi.bytes()
	}
	if s.row != nil {
		ci.Cmd = s.row.FullName()
	}
	if s.details != nil {
		ci.LibName, ci.LibVer, ci.Capa = s.details.libName, s.details.libVer, s.details.capa
	}
	return ci
}

func (s *Session) flagLetters() string {
	f := ""
	if s.monitor.active() {
		f += "O"
	}
	if s.subs.subscribed() {
		f += "P"
	}
	if s.txn.inMulti() {
		f += "x"
	}
	if s.parked.Why != wait.None || s.hasBlockedCommand() {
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
	switch s.mgr.view.Settings.Debug {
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
	n := sessionBytes + s.bufferedBytes() + cap(s.out.ring)*pendingReplyBytes
	if s.subs.state != nil {
		n += s.subs.state.subscriber.Bytes()
	}
	return n
}

// workerConn is the command.Conn of a command on a worker. Getters return a snapshot from the start of the command.
// Setters are posted to the event loop, and take effect before the reply is sent.
type workerConn struct {
	s      *Session
	info   command.ClientInfo
	authed bool
}

func (w *workerConn) post(fn func()) { w.s.mgr.loop.PostWait(w.s.mgr.shared.Context, fn) }

func (w *workerConn) ID() uint64                       { return w.info.ID }
func (w *workerConn) Name() string                     { return w.info.Name }
func (w *workerConn) SetName(name string)              { w.post(func() { w.s.SetName(name) }) }
func (w *workerConn) SetLib(name, ver string)          { w.post(func() { w.s.SetLib(name, ver) }) }
func (w *workerConn) SetCapa(letters string)           { w.post(func() { w.s.SetCapa(letters) }) }
func (w *workerConn) SetDB(db int)                     { w.post(func() { w.s.SetDB(db) }) }
func (w *workerConn) SetProto(proto int)               { w.post(func() { w.s.caller.Proto = uint8(proto) }) }
func (w *workerConn) User() string                     { return w.info.User }
func (w *workerConn) Authenticated() bool              { return w.authed }
func (w *workerConn) SetAuthenticated(user *acl.User)  { w.post(func() { w.s.SetAuthenticated(user) }) }
func (w *workerConn) SetReplyMode(m command.ReplyMode) { w.post(func() { w.s.SetReplyMode(m) }) }
func (w *workerConn) SetReadOnly(on bool)              { w.post(func() { w.s.SetReadOnly(on) }) }
func (w *workerConn) SetAsking()                       {}
func (w *workerConn) SetNoEvict(on bool)               { w.post(func() { w.s.SetNoEvict(on) }) }
func (w *workerConn) SetImporter(on bool)              { w.post(func() { w.s.SetImporter(on) }) }
func (w *workerConn) SetNoTouch(on bool)               { w.post(func() { w.s.SetNoTouch(on) }) }
func (w *workerConn) CloseAfterReply()                 { w.post(func() { w.s.closing = true }) }
func (w *workerConn) Reset()                           { w.post(w.s.Reset) }
func (w *workerConn) Info() command.ClientInfo         { return w.info }
