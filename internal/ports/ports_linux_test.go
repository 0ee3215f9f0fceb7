package ports

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
	"time"
)

// Listen waits for a port held by an outgoing connection and logs the connection, but does not wait for a server.
func TestPortOfAConnection(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	out, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}).Dial("tcp", server.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	addr := out.LocalAddr().String()
	read, write := io.Pipe()
	defer read.Close()
	done := make(chan error, 1)
	go func() {
		done <- Listen(t.Context(), slog.New(slog.NewTextHandler(write, nil)), addr, func() error {
			l, err := net.Listen("tcp", addr)
			if err == nil {
				l.Close()
			}
			return err
		})
	}()
	line := make([]byte, 1000)
	n, _ := read.Read(line)
	if got := string(line[:n]); !strings.Contains(got, addr+" to "+server.Addr().String()) {
		t.Errorf("the log says %q", got)
	}
	if err := out.(*net.TCPConn).SetLinger(0); err != nil { // skip TIME_WAIT
		t.Fatal(err)
	}
	out.Close()
	select {
	case err := <-done:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(time.Minute):
		t.Error("the port is free, and nobody listens")
	}

	err = Listen(t.Context(), slog.New(slog.DiscardHandler), server.Addr().String(), func() error {
		_, err := net.Listen("tcp", server.Addr().String())
		return err
	})
	if !errors.Is(err, syscall.EADDRINUSE) || strings.Contains(err.Error(), "connection") {
		t.Errorf("another server has the port: %v", err)
	}
}

// A wildcard address is free until a server has its port at any address.
func TestProbeWildcards(t *testing.T) {
	port := reservedPort(t)
	check := func(port int, want error) {
		t.Helper()
		for _, host := range []string{"", "0.0.0.0", "::"} {
			if err := Probe(hostPort(host, port)); !errors.Is(err, want) {
				t.Errorf("host %q: %v, want %v", host, err, want)
			}
		}
	}
	check(0, nil) // any free port: the reserved one is known to be free only on loopback
	server, err := net.Listen("tcp", hostPort("127.0.0.1", port))
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	check(port, syscall.EADDRINUSE)
}

// TestPortHolder parses valid and malformed contents of /proc/net/tcp.
func TestPortHolder(t *testing.T) {
	for table, want := range map[string]string{
		"": "",
		"sl local rem st\n 0: 0100007F:9C40 0200007F:1F90 01 0\n":                                                  "127.0.0.1:40000 to 127.0.0.2:8080",
		" 0: 0100007F:9C41 0200007F:1F90 01 0\n":                                                                   "",
		" 0: 00000000000000000000000001000000:9C40 0000000000000000FFFF00000200007F:1F90 06 0\n":                   "[::1]:40000 to 127.0.0.2:8080",
		" 0: 0100007F:9C40 00000000:0000 0A 0\n":                                                                   "?",
		" 0: 0100007F:9C40 x:y 01\n 1: 0100007:9C40 : 01\n 2: :9C40 : 0A\n 3: 01:9C40 : 0A\n 4: 0100007F9C40 : 0A": "",
	} {
		holder, known := portHolder(fstest.MapFS{"proc/self/net/tcp": {Data: []byte(table)}}, ":40000")
		if !known {
			holder = "?"
		}
		if holder != want {
			t.Errorf("%q: %q, want %q", table, holder, want)
		}
	}
	if _, known := portHolder(fstest.MapFS{}, ":40000"); known {
		t.Error("a system without tables knows who has a port")
	}
}

// Sockets at other local addresses may have the same port, and are not in the way.
func TestPortHolderAmongAddresses(t *testing.T) {
	root := fstest.MapFS{"proc/self/net/tcp": {Data: []byte(
		" 0: 0100007F:9C40 0100007F:1F90 01\n 1: 0200007F:9C40 0100007F:1F91 06\n 2: 0300007F:9C40 00000000:0000 0A\n")}}
	if holder, known := portHolder(root, "127.0.0.1:40000"); !known || holder != "127.0.0.1:40000 to 127.0.0.1:8080" {
		t.Errorf("the holder is %q, known: %v", holder, known)
	}
	for _, addr := range []string{"127.0.0.3:40000", "0.0.0.0:40000", "localhost:40000"} {
		if holder, known := portHolder(root, addr); known {
			t.Errorf("%s: the holder is %q, although a server listens", addr, holder)
		}
	}
}
