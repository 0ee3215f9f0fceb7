package boot

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/ring/control"
)

// A new node without --join listens for an invitation before it bootstraps, which is most of its startup time. But a
// bus on a loopback address can be reached only from this network namespace. If no other node runs there, none can
// invite it. Linux lists the listening sockets, and a node shows as two ports that are control.BusOffset apart. Members
// that start together with this node have no ports yet, but show as processes with the same name.

// isIsolated reports whether no other node can reach a bus that listens at bound and is advertised as announced. If in
// doubt, it returns false.
func (o *Options) isIsolated(bound, announced string) bool {
	return o.Network == nil && isAloneOnLoopback(os.DirFS("/"), bound, announced)
}

func isAloneOnLoopback(root fs.FS, bound, announced string) bool {
	own, err := netip.ParseAddrPort(bound)
	if err != nil || !own.Addr().IsLoopback() || bound != announced {
		return false
	}
	sockets := map[int]int{}
	for _, name := range []string{"proc/self/net/tcp", "proc/self/net/tcp6"} {
		f, err := root.Open(name)
		if err != nil {
			continue // IPv6 may be disabled
		}
		err = countListeners(f, sockets)
		if _ = f.Close(); err != nil {
			return false
		}
	}
	if sockets[int(own.Port())] != 1 { // the table is incomplete, or a node has this port on another address
		return false
	}
	for port := range sockets {
		if sockets[port+control.BusOffset] > 0 && port+control.BusOffset != int(own.Port()) {
			return false
		}
	}
	return isOnlyProcess(root)
}

// isOnlyProcess reports whether no other visible process has this one's name and network namespace.
func isOnlyProcess(root fs.FS) bool {
	self, selfErr := fs.ReadLink(root, "proc/self")
	network, networkErr := fs.ReadLink(root, "proc/self/ns/net")
	name, nameErr := fs.ReadFile(root, "proc/self/comm")
	entries, err := fs.ReadDir(root, "proc")
	if errors.Join(selfErr, networkErr, nameErr, err) != nil {
		return false
	}
	for _, entry := range entries {
		pid := entry.Name()
		if pid == self || !entry.IsDir() {
			continue
		}
		// An error means that the entry is no process, has exited, or belongs to another user.
		if theirs, _ := fs.ReadLink(root, "proc/"+pid+"/ns/net"); theirs != network {
			continue
		}
		if theirs, _ := fs.ReadFile(root, "proc/"+pid+"/comm"); bytes.Equal(theirs, name) {
			return false
		}
	}
	return true
}

// countListeners adds the listening sockets of a table like /proc/net/tcp to sockets, by port.
func countListeners(table io.Reader, sockets map[int]int) error {
	const localAddress, state, listening = 1, 3, "0A"
	lines := bufio.NewScanner(table)
	for lines.Scan(); lines.Scan(); { // the first line has the headings
		fields := strings.Fields(lines.Text())
		if len(fields) <= state || fields[state] != listening {
			break // the listeners come first, and a busy machine has very many connections
		}
		_, hex, _ := strings.Cut(fields[localAddress], ":")
		port, err := strconv.ParseUint(hex, 16, 16)
		if err != nil {
			return err
		}
		sockets[int(port)]++
	}
	return lines.Err()
}
