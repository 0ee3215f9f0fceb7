package clustertest

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// redisSentinelConfig detects a failure as fast as ringcache does by default. A split vote is repeated after twice the
// failover-timeout, which by default is six minutes.
const redisSentinelConfig = `sentinel monitor mymaster 127.0.0.1 %d 2
sentinel down-after-milliseconds mymaster 1000
sentinel failover-timeout mymaster 5000
`

// redisHost is a redis-server and a real Redis Sentinel, for comparison.
type redisHost struct {
	t                  *testing.T
	group              *sentinelHosts
	dir                string
	port, sentinelPort int
	processes          []*exec.Cmd
}

func startRedisSentinels(t *testing.T) *sentinelHosts {
	t.Helper()
	s := &sentinelHosts{mayLose: true}
	s.waitHealthy = func() {
		Eventually(t, readyTimeout, "Redis's replicas and sentinels", func() bool {
			return !slices.ContainsFunc(s.sentinels, func(addr string) bool { return !canFailOver(t, addr) })
		})
	}
	var master *redisHost
	for range 3 {
		h := &redisHost{t: t, group: s, dir: testenv.FastDir(t), port: testenv.FreePort(t), sentinelPort: testenv.FreePort(t)}
		t.Cleanup(h.Kill)
		if master == nil {
			master = h
		}
		if err := os.WriteFile(h.config(), fmt.Appendf(nil, redisSentinelConfig, master.port), 0o600); err != nil {
			t.Fatal(err)
		}
		h.start(master)
		s.hosts = append(s.hosts, h)
		s.sentinels = append(s.sentinels, net.JoinHostPort("127.0.0.1", strconv.Itoa(h.sentinelPort)))
	}
	s.waitHealthy()
	return s
}

// canFailOver reports whether a sentinel sees two other sentinels, and two replicas that are in sync.
func canFailOver(t *testing.T, addr string) bool {
	sentinel := redis.NewSentinelClient(&redis.Options{Addr: addr, MaxRetries: -1})
	defer sentinel.Close()
	ready := 0
	for _, peer := range slices.Concat(sentinel.Replicas(t.Context(), sentinelMaster).Val(), sentinel.Sentinels(t.Context(), sentinelMaster).Val()) {
		inSync := peer["flags"] == "slave" && peer["master-link-status"] == "ok"
		if inSync || peer["flags"] == "sentinel" {
			ready++
		}
	}
	return ready == 4 && !strings.Contains(sentinel.Master(t.Context(), sentinelMaster).Val()["flags"], ",")
}

func (h *redisHost) Addr() string   { return net.JoinHostPort("127.0.0.1", strconv.Itoa(h.port)) }
func (h *redisHost) config() string { return filepath.Join(h.dir, "sentinel.conf") }

func (h *redisHost) start(master *redisHost) {
	server := []string{"--port", strconv.Itoa(h.port), "--save", "", "--repl-diskless-sync-delay", "0"}
	if master != h {
		server = append(server, "--replicaof", "127.0.0.1", strconv.Itoa(master.port))
	}
	for _, args := range [][]string{server, {h.config(), "--sentinel", "--port", strconv.Itoa(h.sentinelPort)}} {
		cmd := testenv.Command(testenv.Tool(h.t, string(testenv.Redis8)), append(args, "--bind", "127.0.0.1", "--dir", h.dir)...)
		if err := cmd.Start(); err != nil {
			h.t.Fatal(err)
		}
		h.processes = append(h.processes, cmd)
	}
}

func (h *redisHost) restart() { h.start(h.group.hosts[h.group.master(h.t)].(*redisHost)) }
func (h *redisHost) freeze()  { h.signal(syscall.SIGSTOP) }
func (h *redisHost) Kill()    { h.end(syscall.SIGKILL) }
func (h *redisHost) Stop()    { h.end(syscall.SIGTERM) }

func (h *redisHost) signal(sig os.Signal) {
	for _, cmd := range h.processes {
		if err := cmd.Process.Signal(sig); err != nil {
			h.t.Errorf("signal %v: %v", sig, err)
		}
	}
}

func (h *redisHost) end(sig os.Signal) {
	h.signal(sig)
	for _, cmd := range h.processes {
		_ = cmd.Wait() // the error only repeats the signal
	}
	h.processes = nil
}
