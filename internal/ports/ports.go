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

// On Linux, the system gives outgoing connections ports from 32768 on. The bus port of a node is among them if its client
// port is above 22768. So a connection that will end soon can have a port that the node needs.
const (
	portPatience = 90 * time.Second       // a port stays taken for a minute after its connection has ended
	portRetry    = 250 * time.Millisecond // between tries
	portUnknown  = 8                      // tries in which nobody is found at the port: the connection has just ended, or the system does not tell
)

// Listen calls listen to open the port of addr. If an outgoing connection has the port, it tries again for a
// while. If another server has it, it returns an error at once.
func Listen(ctx context.Context, log *slog.Logger, addr string, listen func() error) error {
	ctx, cancel := context.WithTimeout(ctx, portPatience)
	defer cancel()
	tick := time.NewTicker(portRetry)
	defer tick.Stop()
	told := ""
	for unknown := 0; ; {
		err := listen()
		if err == nil || !errors.Is(err, syscall.EADDRINUSE) {
			return err
		}
		switch holder, known := portHolder(os.DirFS("/"), Of(addr)); {
		case !known:
			return err
		case holder == "":
			if unknown++; unknown == portUnknown {
				return err
			}
		case holder != told:
			log.Warn("an outgoing connection has the port: trying again", "addr", addr, "connection", holder, "for", portPatience)
			told = holder
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			if told == "" {
				return err
			}
			return fmt.Errorf("%w: taken by the connection %s", err, told)
		}
	}
}

// Await returns when the ports of all these addresses are free. A node waits for this before it joins, because it
// would get slots otherwise, and clients could not reach it.
func Await(ctx context.Context, log *slog.Logger, addrs []string) error {
	for _, addr := range addrs {
		if err := Listen(ctx, log, addr, func() error {
			l, err := net.Listen("tcp", addr)
			if err == nil {
				err = l.Close()
			}
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

// Of is the port of an address, or 0.
func Of(addr string) uint16 {
	_, text, _ := net.SplitHostPort(addr)
	port, _ := strconv.ParseUint(text, 10, 16)
	return uint16(port)
}

// portHolder finds the outgoing connection that has a port, and returns "FROM to ADDRESS", or "" if there is none. known
// is false if a server listens at the port, or if the system does not tell. root is the system's root directory.
func portHolder(root fs.FS, port uint16) (holder string, known bool) {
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
			local, ok := tableAddr(fields[1])
			if !ok || local.Port() != port {
				continue
			}
			const listening = "0A"
			if string(fields[3]) == listening {
				return "", false
			}
			if remote, ok := tableAddr(fields[2]); ok {
				holder = local.String() + " to " + remote.String()
			}
		}
	}
	return holder, known
}

// tableAddr reads an address of the system's table of connections: its bytes as hexadecimal words of the machine's order, and the port.
func tableAddr(text []byte) (netip.AddrPort, bool) {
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

// Available says whether a node could listen at addr, perhaps after waiting for an outgoing connection to end. It only
// looks for a taken port. The node itself reports all other errors.
func Available(addr string) bool {
	t, err := net.Listen("tcp", addr)
	if err != nil {
		holder, _ := portHolder(os.DirFS("/"), Of(addr))
		return !errors.Is(err, syscall.EADDRINUSE) || holder != ""
	}
	defer t.Close()
	u, err := net.ListenPacket("udp", addr)
	if err != nil {
		return !errors.Is(err, syscall.EADDRINUSE)
	}
	return u.Close() == nil
}
