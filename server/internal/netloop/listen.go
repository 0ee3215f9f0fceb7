package netloop

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// unixProbeTimeout limits the dial that checks whether a socket file is in use. Only a full backlog makes it wait.
const unixProbeTimeout = time.Second

// A listener is one listening socket, shared by all loops of a group.
type listener struct {
	addr      net.Addr
	secondary bool        // opened by ListenSecondary; reported by Conn.Secondary
	path      string      // file name of a unix socket; "" for TCP
	file      os.FileInfo // identifies the socket file that this listener created, or nil

	tls func() *tls.Config // nil for plaintext

	// mu keeps the descriptor from being closed and reused during an accept. No other lock is acquired under it.
	mu struct {
		sync.Mutex
		sock   listenSock
		closed bool
	}
}

// ListenTCP accepts connections to addr ("host:port"; port 0 chooses one) and returns the address listened on. It may
// be called for several addresses.
func (g *Group) ListenTCP(addr string) (net.Addr, error) { return g.listenTCP(addr, &listener{}) }

// ListenSecondary is like ListenTCP, but [Conn.Secondary] is true for its connections.
func (g *Group) ListenSecondary(addr string) (net.Addr, error) {
	return g.listenTCP(addr, &listener{secondary: true})
}

func (g *Group) listenTCP(addr string, ln *listener) (net.Addr, error) {
	// Multipath TCP, the default of package net, slows every read and write and does not help a cache.
	lc := net.ListenConfig{KeepAlive: -1}
	lc.SetMultipathTCP(false)
	nl, err := lc.Listen(context.Background(), "tcp", addr)
	if err != nil {
		return nil, err
	}
	ln.addr = nl.Addr()
	if err := g.serve(ln, nl); err != nil {
		return nil, err
	}
	return ln.addr, nil
}

// ListenUnix listens on a unix socket with the permissions perm (0 = use the umask). It replaces a stale socket file,
// and fails if path is in use or is not a socket. CloseListeners removes the file.
func (g *Group) ListenUnix(path string, perm fs.FileMode) error {
	perm = perm.Perm()
	if err := removeStaleSocket(path); err != nil {
		return err
	}
	var lc net.ListenConfig
	if perm != 0 {
		lc.Control = func(_, _ string, raw syscall.RawConn) error { return limitMode(raw, perm) }
	}
	nl, err := lc.Listen(context.Background(), "unix", path)
	if err != nil {
		return err
	}
	nl.(*net.UnixListener).SetUnlinkOnClose(false) // the socket outlives nl; see unlink
	ln := &listener{addr: nl.Addr(), path: path}
	if perm != 0 {
		err = os.Chmod(path, perm)
	}
	if err == nil {
		ln.file, err = os.Lstat(path)
	}
	if err != nil {
		nl.Close()
		os.Remove(path)
		return err
	}
	return g.serve(ln, nl)
}

// serve hands a listening socket to the loops. It owns nl.
func (g *Group) serve(ln *listener, nl net.Listener) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.closed {
		nl.Close()
		ln.unlink()
		return ErrClosed
	}
	old := *g.listeners.Load()
	index := len(old)
	if err := ln.mu.sock.open(nl); err != nil {
		ln.unlink()
		return err
	}
	list := append(old[:index:index], ln)
	g.listeners.Store(&list) // publish first: epoll events refer to the listener by its index
	if err := g.accept(ln, index); err != nil {
		ln.close()
		return err
	}
	return nil
}

// CloseListeners stops accepting on all addresses. Existing connections stay open.
func (g *Group) CloseListeners() {
	for _, ln := range *g.listeners.Load() {
		ln.close()
	}
}

// CloseListener stops accepting on an address that a Listen method returned. Existing connections stay open.
func (g *Group) CloseListener(addr net.Addr) {
	for _, ln := range *g.listeners.Load() {
		if ln.addr.String() == addr.String() {
			ln.close()
		}
	}
}

func (ln *listener) isClosed() bool {
	ln.mu.Lock()
	defer ln.mu.Unlock()
	return ln.mu.closed
}

func (ln *listener) close() {
	ln.mu.Lock()
	defer ln.mu.Unlock()
	if !ln.mu.closed {
		ln.mu.closed = true
		ln.mu.sock.close()
		ln.unlink()
	}
}

// unlink removes the socket file, unless another process has put its own there since.
func (ln *listener) unlink() {
	if ln.file == nil {
		return
	}
	if now, err := os.Lstat(ln.path); err == nil && os.SameFile(now, ln.file) {
		os.Remove(ln.path)
	}
}

// removeStaleSocket removes a socket file that nobody listens on.
func removeStaleSocket(path string) error {
	info, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if info.Mode().Type() != fs.ModeSocket {
		return fmt.Errorf("listen unix %s: file exists and is not a socket", path)
	}
	nc, err := net.DialTimeout("unix", path, unixProbeTimeout)
	if err == nil {
		nc.Close()
		return fmt.Errorf("listen unix %s: socket is already in use", path)
	}
	if !errors.Is(err, syscall.ECONNREFUSED) {
		return fmt.Errorf("listen unix %s: cannot tell whether the socket is in use: %w", path, err)
	}
	return os.Remove(path)
}

// Serve accepts connections from a listener that the caller has opened, such as one in memory. It needs [Portable].
func (g *Group) Serve(nl net.Listener) error { return g.serve(&listener{addr: nl.Addr()}, nl) }
