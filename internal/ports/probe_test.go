package ports

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"syscall"
	"testing"
)

func reservedPort(t *testing.T) int {
	t.Helper()
	port, release, err := Reserve("127.0.0.1", 1)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	return port
}

func checkProbe(t *testing.T, addr string) {
	t.Helper()
	got := Probe(addr)
	l, want := net.Listen("tcp", addr)
	if want == nil {
		l.Close()
	}
	if fmt.Sprint(got) != fmt.Sprint(want) || errors.Is(got, syscall.EADDRINUSE) != errors.Is(want, syscall.EADDRINUSE) {
		t.Errorf("Probe(%q) = %v, but listening returns %v", addr, got, want)
	}
}

// Probe agrees with net.Listen for each form of a loopback address, whichever address another server has.
func TestProbePredictsListen(t *testing.T) {
	port := reservedPort(t)
	hosts := []string{"127.0.0.1", "127.0.0.2", "::ffff:127.0.0.1", "::1", "localhost", "fe80::1%lo", "fe80::1%1"}
	for _, taken := range hosts {
		t.Run("server at "+taken, func(t *testing.T) {
			// If the machine lacks the address, the port stays free.
			if server, err := net.Listen("tcp", hostPort(taken, port)); err == nil {
				defer server.Close()
			}
			for _, host := range hosts {
				checkProbe(t, hostPort(host, port))
			}
		})
	}
	checkProbe(t, "127.0.0.1")
	checkProbe(t, "127.0.0.1:65536")
}

// The closed connections of a node's previous process do not occupy its port.
func TestProbeAfterRestart(t *testing.T) {
	addr := hostPort("127.0.0.1", reservedPort(t))
	server, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	client, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	accepted, err := server.Accept()
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(accepted.Close(), server.Close(), Probe(addr)); err != nil {
		t.Error(err)
	}
}

// A client that waits for a node's port is refused while the node only checks that the port is free.
func TestChecksAcceptNoClient(t *testing.T) {
	port := reservedPort(t)
	addr := hostPort("127.0.0.1", port)
	for name, check := range map[string]func() bool{
		"Await":     func() bool { return Await(t.Context(), slog.New(slog.DiscardHandler), []string{addr}) == nil },
		"Available": func() bool { return Available(addr) },
		"Reserve":   func() bool { return isFree("127.0.0.1", port) },
	} {
		t.Run(name, func(t *testing.T) {
			var checker sync.WaitGroup
			defer checker.Wait()
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			checker.Go(func() {
				for ctx.Err() == nil {
					if !check() {
						t.Error("a free port counts as taken")
						return
					}
				}
			})
			for range 1000 {
				conn, err := net.Dial("tcp", addr)
				if err == nil {
					conn.Close()
				}
				if !errors.Is(err, syscall.ECONNREFUSED) {
					t.Fatalf("the client was not refused: its error is %v", err)
				}
			}
		})
	}
}
