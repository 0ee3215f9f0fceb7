//go:build linux && !front_portable

package netloop

import (
	"errors"
	"net"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// All loops watch all listeners with EPOLLEXCLUSIVE, so the kernel wakes one sleeping loop. That loop accepts the
// connection and hands it to the one that Group.pick chooses. So a busy loop neither delays accepts nor gets too few.

// maxKeepIdle is the kernel's maximum for TCP_KEEPIDLE, in seconds.
const maxKeepIdle = 32767

type listenSock struct{ fd int }

func (s *listenSock) open(nl net.Listener) (err error) {
	s.fd, err = dupSocket(nl)
	nl.Close()
	return err
}

func (s *listenSock) close() { unix.Close(s.fd) }

// limitMode restricts a unix socket before bind, so that its file never has more permissions than perm.
func limitMode(raw syscall.RawConn, perm os.FileMode) error {
	var err error
	if cerr := raw.Control(func(fd uintptr) { err = unix.Fchmod(int(fd), uint32(perm)) }); cerr != nil {
		return cerr
	}
	return os.NewSyscallError("fchmod", err)
}

// accept makes all loops watch a listener.
func (g *Group) accept(ln *listener, index int) error {
	for _, l := range g.loops {
		if err := l.poll.listen(ln, index); err != nil {
			return err
		}
	}
	return nil
}

// listen puts a listener into the loop's epoll set.
func (p *poller) listen(ln *listener, index int) error {
	ln.mu.Lock()
	defer ln.mu.Unlock()
	if ln.mu.closed {
		return nil
	}
	ev := unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLEXCLUSIVE, Fd: int32(listenEvent - index)}
	return os.NewSyscallError("epoll_ctl", unix.EpollCtl(p.epoll, unix.EPOLL_CTL_ADD, ln.mu.sock.fd, &ev))
}

// throttle stops polling a listener until the next tick, so that a failing accept does not spin.
func (p *poller) throttle(ln *listener, index int) {
	ln.mu.Lock()
	defer ln.mu.Unlock()
	if !ln.mu.closed {
		_ = unix.EpollCtl(p.epoll, unix.EPOLL_CTL_DEL, ln.mu.sock.fd, nil) // it is in the set: this cannot fail
		p.throttled = append(p.throttled, index)
	}
}

// acceptReady accepts up to acceptsPerBatch connections.
func (p *poller) acceptReady(l *Loop, index int) {
	g := l.group
	ln := (*g.listeners.Load())[index]
	for range acceptsPerBatch {
		if ln.tls != nil && g.handshakes.Congested() {
			return // epoll reports the listener again
		}
		fd, sa, err := ln.acceptOne()
		switch {
		case err == nil:
			g.accepted(l, ln, fd, sa)
		case errors.Is(err, unix.EAGAIN), errors.Is(err, net.ErrClosed):
			return
		case errors.Is(err, unix.ECONNABORTED), errors.Is(err, unix.EINTR), errors.Is(err, unix.EPERM),
			errors.Is(err, unix.EPROTO):
			// This connection was aborted or blocked by a firewall; try the next.
		default:
			// EMFILE, ENFILE, ENOBUFS, ENOMEM and the like persist for a while. Clients wait in the backlog.
			g.acceptFailed(ln, os.NewSyscallError("accept4", err))
			p.throttle(ln, index)
			return
		}
	}
}

func (ln *listener) acceptOne() (fd int, sa unix.Sockaddr, err error) {
	ln.mu.Lock()
	defer ln.mu.Unlock()
	if ln.mu.closed {
		return -1, nil, net.ErrClosed
	}
	return unix.Accept4(ln.mu.sock.fd, unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC)
}

// accepted hands a new connection to its loop; l is the calling one.
func (g *Group) accepted(l *Loop, ln *listener, fd int, sa unix.Sockaddr) {
	if ln.tls != nil {
		setTCPOptions(fd, time.Duration(g.keepAlive.Load()))
		g.handshake(ln, &acceptedSocket{os.NewFile(uintptr(fd), "tcp"), ln.addr, net.TCPAddrFromAddrPort(addrPortOfSockaddr(sa))})
		return
	}
	target := g.pick()
	c := &Conn{loop: target, ln: ln, isUnix: ln.path != "", sock: sock{fd: int32(fd)}}
	if !c.isUnix {
		c.remote = addrPortOfSockaddr(sa)
		setTCPOptions(fd, time.Duration(g.keepAlive.Load()))
	}
	switch {
	case target == l:
		l.open(c, g.opts.NewConn)
	case !target.postAlways(func() { target.open(c, g.opts.NewConn) }):
		target.load.Add(-1)
		c.sock.discard()
	}
}

// setTCPOptions disables Nagle's algorithm, since writes are already batched. It enables keepalive as Redis does: three
// probes, keepAlive/3 apart, after keepAlive. An error means that the peer is gone, which the next read shows.
func setTCPOptions(fd int, keepAlive time.Duration) {
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1)
	if keepAlive <= 0 {
		return
	}
	seconds := int(min(max(1, keepAlive/time.Second), maxKeepIdle))
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1)
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, seconds)
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, max(1, seconds/3))
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPCNT, 3)
}
