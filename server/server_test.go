package server_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server"
)

func TestMain(m *testing.M) {
	logging.Disable() // go-redis reports each connection that a stopped node refuses
	testenv.RunAndCheckLeaks(m)
}

var discard = slog.New(slog.DiscardHandler)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start starts a node that is closed when the test ends, and waits until it is ready.
func start(t *testing.T, cfg server.Config) *server.Node {
	t.Helper()
	if cfg.Logger == nil {
		cfg.Logger = discard
	}
	node, err := server.Start(t.Context(), cfg)
	must(t, err)
	t.Cleanup(func() { node.Close() })
	must(t, node.WaitReady(t.Context()))
	return node
}

// connect returns a client without timeouts and retries.
func connect(t *testing.T, node *server.Node, password string) *redis.Client {
	rdb := redis.NewClient(&redis.Options{Addr: node.Addr(), Password: password, ReadTimeout: -1, MaxRetries: -1})
	t.Cleanup(func() { rdb.Close() })
	return rdb
}

// logBuffer collects a log that many goroutines write.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

func TestConfigReachesTheNode(t *testing.T) {
	t.Setenv("RINGCACHE_MAXCLIENTS", "7") // only cached reads the environment
	procs := runtime.GOMAXPROCS(0)
	node := start(t, server.Config{
		Port: server.FreePort, HTTPPort: server.FreePort, Password: "hunter2", MaxMemory: 64 << 20, Threads: 2,
		Settings: map[string]string{"maxmemory-policy": "allkeys-lfu"},
	})
	got, err := connect(t, node, "hunter2").ConfigGet(t.Context(), "*").Result()
	must(t, err)
	for name, want := range map[string]string{
		"maxmemory": "67108864", "maxmemory-policy": "allkeys-lfu", "threads": "2", "maxclients": "10000",
	} {
		if got[name] != want {
			t.Errorf("%s is %q, want %q", name, got[name], want)
		}
	}
	if connect(t, node, "").Ping(t.Context()).Err() == nil {
		t.Error("a client needs no password")
	}
	if runtime.GOMAXPROCS(0) != procs {
		t.Error("Start changed GOMAXPROCS")
	}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+node.HTTPAddr()+"/readyz", nil)
	must(t, err)
	awaitCondition(t, "/readyz to succeed", func() bool { // it also waits for the sync of scripts
		resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
		must(t, err)
		resp.Body.Close()
		return resp.StatusCode == http.StatusOK
	})

	must(t, node.Close())
	if _, err := os.Stat(got["dir"]); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the temporary directory %s after Close: %v", got["dir"], err)
	}
}

func TestInvalidConfig(t *testing.T) {
	t.Parallel()
	for want, cfg := range map[string]server.Config{
		`unknown setting "help"`:  {Settings: map[string]string{"help": "yes"}},
		"--replicas":              {Settings: map[string]string{"replicas": "9"}},
		"--threads":               {Threads: -1},
		"--join":                  {Join: []string{"no port"}},
		"dir is set both":         {Dir: t.TempDir(), Settings: map[string]string{"dir": t.TempDir()}},
		"port is set both":        {Settings: map[string]string{"port": "0"}},
		"only for the cached com": {Settings: map[string]string{"pidfile": filepath.Join(t.TempDir(), "pid")}},
	} {
		cfg.Port, cfg.Logger = server.FreePort, discard
		node, err := server.Start(t.Context(), cfg)
		if err == nil {
			node.Close()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want one with %q", err, want)
		}
	}
}

func TestNodesHaveTheirOwnLogs(t *testing.T) {
	t.Parallel()
	var logs [2]logBuffer
	var clients [2]*redis.Client
	for i := range logs {
		logger := slog.New(slog.NewTextHandler(&logs[i], nil))
		clients[i] = connect(t, start(t, server.Config{Port: server.FreePort, Password: "hunter2", Logger: logger}), "hunter2")
	}
	must(t, clients[0].ConfigSet(t.Context(), "loglevel", "nothing").Err())
	for i, rdb := range clients {
		must(t, rdb.Eval(t.Context(), "redis.log(redis.LOG_WARNING, 'try hunter2') return 1", nil).Err())
		if got := strings.Contains(logs[i].String(), "try (hidden)"); got != (i == 1) {
			t.Errorf("the log of node %d:\n%s", i, &logs[i])
		}
	}
}

func TestShutdownCommandStopsOnlyTheNode(t *testing.T) {
	t.Parallel()
	node := start(t, server.Config{Port: server.FreePort})
	connect(t, node, "").Shutdown(t.Context())
	<-node.Done()
	must(t, errors.Join(node.Err(), node.Shutdown(t.Context()), node.Close()))
	if err := node.WaitReady(t.Context()); !errors.Is(err, server.ErrStopped) {
		t.Errorf("WaitReady of a stopped node: %v", err)
	}
}

func TestRestartKeepsIdentity(t *testing.T) {
	t.Parallel()
	cfg := server.Config{Port: testenv.FreePort(t), Dir: testenv.FastDir(t)}
	var ids [2]string
	for i := range ids {
		node := start(t, cfg)
		ids[i] = connect(t, node, "").ClusterMyID(t.Context()).Val()
		must(t, node.Close())
	}
	if ids[0] == "" || ids[0] != ids[1] {
		t.Errorf("the node's ids: %q", ids)
	}
}

func TestStartContextDoesNotStopTheNode(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	node, err := server.Start(ctx, server.Config{Port: server.FreePort, Logger: discard})
	cancel()
	must(t, err)
	defer node.Close()
	must(t, node.WaitReady(t.Context()))
	must(t, connect(t, node, "").Set(t.Context(), "k", "v", 0).Err())
}
