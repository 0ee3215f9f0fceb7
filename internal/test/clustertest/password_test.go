package clustertest

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestPasswordChangeRejectsNoClient follows docs/howto/rotation.md, while clients keep connecting to every client port
// and sentinel port. The cluster has no secret, so the password also protects its bus.
func TestPasswordChangeRejectsNoClient(t *testing.T) {
	parallel(t)
	main, extra := fileWith(t, "old password\n"), filepath.Join(t.TempDir(), "extra")
	c := &Cluster{t: t, args: []string{"--requirepass-file=" + main, "--requirepass-extra-file=" + extra, "--sentinel-requirepass-file=" + main}}
	var addrs []string
	for range 3 {
		port := strconv.Itoa(testenv.FreePort(t))
		addrs = append(addrs, c.Add("--sentinel-port", port).Addr(), net.JoinHostPort("127.0.0.1", port))
	}
	c.waitFormed()
	login := func(addr, password string) error {
		cl := redis.NewClient(&redis.Options{Addr: addr, Password: password, DialTimeout: readyTimeout, ReadTimeout: readyTimeout})
		defer cl.Close()
		return cl.Ping(context.Background()).Err()
	}
	await := func(password string, accepted bool) {
		t.Helper()
		Eventually(t, readyTimeout, "all nodes to reload the files", func() bool {
			return !slices.ContainsFunc(addrs, func(addr string) bool {
				err := login(addr, password)
				return accepted && err != nil || !accepted && (err == nil || !strings.Contains(err.Error(), "WRONGPASS"))
			})
		})
	}
	var logins atomic.Int64
	reconnect := func(password string) (stop func()) {
		return runEvery(t, 10*time.Millisecond, func() {
			addr := addrs[int(logins.Add(1))%len(addrs)]
			if err := login(addr, password); err != nil {
				t.Errorf("%s rejects the %s: %v", addr, password, err)
			}
		})
	}

	await("old password", true)
	await("new password", false)
	stopOld := reconnect("old password")
	replaceFile(t, extra, "new password\n")
	await("new password", true)
	defer reconnect("new password")()
	stopOld()
	if err := os.Rename(extra, main); err != nil {
		t.Fatal(err)
	}
	await("old password", false)
	c.WaitHealthy()
	mustDo(t, c.Nodes[0].Client(func(o *redis.Options) { o.Password = "new password" }), "MSET", "a", 1, "b", 2, "c", 3)
}
