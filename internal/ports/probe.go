package ports

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"strconv"
	"syscall"
)

// errBound stops package net before it listens on a socket that Probe has bound.
var errBound = errors.New("the address is free")

// Probe returns the error that listening on the TCP address addr would return now.
//
// It only binds the address. If it listened, however briefly, a client that waits for the port would connect, take the
// node for started, and lose its first request.
func Probe(addr string) error {
	// Package net resolves the address and sets the socket's options, exactly as it does for the real listener.
	lc := net.ListenConfig{Control: func(network, resolved string, socket syscall.RawConn) error {
		return cmp.Or(bind(socket, network, resolved), errBound)
	}}
	if _, err := lc.Listen(context.Background(), "tcp", addr); !errors.Is(err, errBound) {
		return err
	}
	return nil
}

// bind binds a socket of the network "tcp4" or "tcp6" to a numeric address.
func bind(socket syscall.RawConn, network, addr string) error {
	at, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return err
	}
	var bindErr error
	err = socket.Control(func(fd uintptr) { bindErr = syscall.Bind(int(fd), sockaddr(network, at)) })
	return cmp.Or(err, os.NewSyscallError("bind", bindErr))
}

func sockaddr(network string, at *net.TCPAddr) syscall.Sockaddr {
	if network == "tcp4" {
		v4 := &syscall.SockaddrInet4{Port: at.Port}
		copy(v4.Addr[:], at.IP.To4())
		return v4
	}
	v6 := &syscall.SockaddrInet6{Port: at.Port, ZoneId: zoneIndex(at.Zone)}
	if !at.IP.IsUnspecified() { // package net listens on both families even for 0.0.0.0
		copy(v6.Addr[:], at.IP)
	}
	return v6
}

// zoneIndex returns the index of the interface that an IPv6 zone gives by name or by number, or 0.
func zoneIndex(zone string) uint32 {
	if iface, err := net.InterfaceByName(zone); err == nil {
		return uint32(iface.Index)
	}
	index, _ := strconv.ParseUint(zone, 10, 32)
	return uint32(index)
}
