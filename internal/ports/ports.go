// Package ports finds free ports for a node, and waits for ports that an outgoing connection happens to hold.
//
// It must not wait for a port at which another server listens: that is a configuration error, and is reported at once.
package ports

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strconv"
	"syscall"
	"time"
)

// Linux assigns ephemeral ports from 32768 up. The bus port is in that range if the client port is above 22768, so a
// short-lived outgoing connection can occupy it.
const (
	bindTimeout    = 90 * time.Second // TIME_WAIT lasts a minute
	retryInterval  = 250 * time.Millisecond
	maxUnexplained = 8 // failed binds to tolerate while no connection is seen to hold the port
)

// Listen calls listen to bind addr. It retries while an outgoing connection holds the port, up to bindTimeout. It fails
// immediately if another server listens there.
func Listen(ctx context.Context, log *slog.Logger, addr string, listen func() error) error {
	ctx, cancel := context.WithTimeout(ctx, bindTimeout)
	defer cancel()
	tick := time.NewTicker(retryInterval)
	defer tick.Stop()
	logged := ""
	for unknown := 0; ; {
		err := listen()
		if err == nil || !errors.Is(err, syscall.EADDRINUSE) {
			return err
		}
		switch holder, known := portHolder(os.DirFS("/"), addr); {
		case !known:
			return err
		case holder == "":
			if unknown++; unknown == maxUnexplained {
				return err
			}
		case holder != logged:
			log.Warn("port in use by an outgoing connection: retrying", "addr", addr, "connection", holder, "for", bindTimeout)
			logged = holder
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			if logged == "" {
				return err
			}
			return fmt.Errorf("%w: taken by the connection %s", err, logged)
		}
	}
}

// Await waits until all addrs can be bound. A node calls it before joining, so that it gets no slots while unreachable.
func Await(ctx context.Context, log *slog.Logger, addrs []string) error {
	for _, addr := range addrs {
		if err := Listen(ctx, log, addr, func() error { return Probe(addr) }); err != nil {
			return err
		}
	}
	return nil
}

// Of returns the port of an address, or 0.
func Of(addr string) uint16 {
	_, text, _ := net.SplitHostPort(addr)
	port, _ := strconv.ParseUint(text, 10, 16)
	return uint16(port)
}

// portHolder returns the outgoing connection that holds addr as "LOCAL to REMOTE", or "" if there is none. known is
// false if a server listens there, or if /proc under root is unreadable.
func portHolder(root fs.FS, addr string) (holder string, known bool) {
	port := Of(addr)
	wanted, _ := netip.ParseAddrPort(addr)
	for _, file := range []string{"proc/self/net/tcp", "proc/self/net/tcp6"} {
		table, err := fs.ReadFile(root, file)
		if err != nil {
			continue
		}
		known = true
		for line := range bytes.Lines(table) {
			fields := bytes.Fields(line) // number, local address, remote address, state
			if len(fields) < 4 {
				continue
			}
			local, ok := parseProcAddr(fields[1])
			if !ok || local.Port() != port || distinct(local.Addr(), wanted.Addr()) {
				continue
			}
			const listening = "0A"
			if string(fields[3]) == listening {
				return "", false
			}
			if remote, ok := parseProcAddr(fields[2]); ok {
				holder = local.String() + " to " + remote.String()
			}
		}
	}
	return holder, known
}

// distinct reports whether sockets at a and b can have the same port. A wildcard or an unknown address overlaps all.
func distinct(a, b netip.Addr) bool {
	specific := func(ip netip.Addr) bool { return ip.IsValid() && !ip.IsUnspecified() }
	return specific(a) && specific(b) && a.Unmap().WithZone("") != b.Unmap().WithZone("")
}

// parseProcAddr parses an address in /proc/net/tcp: native-endian hexadecimal words, a colon and the port.
func parseProcAddr(text []byte) (netip.AddrPort, bool) {
	words, port, _ := bytes.Cut(text, []byte(":"))
	ip := make([]byte, hex.DecodedLen(len(words)))
	if _, err := hex.Decode(ip, words); err != nil || len(ip)%4 != 0 {
		return netip.AddrPort{}, false
	}
	for i := 0; i < len(ip); i += 4 {
		binary.NativeEndian.PutUint32(ip[i:], binary.BigEndian.Uint32(ip[i:]))
	}
	addr, ok := netip.AddrFromSlice(ip)
	n, err := strconv.ParseUint(string(port), 16, 16)
	return netip.AddrPortFrom(addr.Unmap(), uint16(n)), ok && err == nil
}

// Available reports whether a node could bind addr, possibly after an outgoing connection has closed. It detects only
// ports in use, and leaves other errors for the node to report.
func Available(addr string) bool {
	if !AvailableTCP(addr) {
		return false
	}
	u, err := net.ListenPacket("udp", addr)
	if err != nil {
		return !errors.Is(err, syscall.EADDRINUSE)
	}
	return u.Close() == nil
}

// AvailableTCP is Available for a port that is not used for UDP, such as a shard port, whose UDP side Reserve holds.
func AvailableTCP(addr string) bool {
	if !errors.Is(Probe(addr), syscall.EADDRINUSE) {
		return true
	}
	holder, _ := portHolder(os.DirFS("/"), addr)
	return holder != ""
}
