package clustertest

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// MIGRATE follows tls-cluster, verifies the target, obeys ACL rules, and hides the target's password.
func TestMigrateSecurity(t *testing.T) {
	parallel(t)
	certs := testenv.NewCerts(t)
	tlsRedis := func(certs *testenv.Certs) string {
		port := strconv.Itoa(testenv.FreePort(t))
		testenv.RedisServer(t, append(certs.Flags(), "--tls-port", port, "--requirepass", "hunter2")...)
		return port
	}
	trusted, foreign := tlsRedis(certs), tlsRedis(testenv.NewCerts(t))
	n := NewNode(t, append(certs.Flags(), "--tls-cluster", "yes", "--slowlog-log-slower-than", "0")...)
	n.Start()
	admin := n.Client()
	mustDo(t, admin, "mset", "own", 1, "other", 2)
	mustDo(t, admin, "acl", "setuser", "mover", "on", ">pw", "+migrate", "~own", "%R~other")
	mover := n.Client(func(o *redis.Options) { o.Username, o.Password = "mover", "pw" })
	for _, tc := range []struct{ port, key, want string }{
		{trusted, "other", "NOPERM"},
		{foreign, "own", "IOERR error or timeout connecting to the client: TLS: x509"},
		{trusted, "own", "OK"},
		{trusted, "own", "NOKEY"},
	} {
		got, err := mover.Do(t.Context(), "migrate", "127.0.0.1", tc.port, "", 0, 60000, "auth", "hunter2", "auth2", "default", "hunter2", "keys", "own", tc.key).Text()
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, tc.want) {
			t.Errorf("%+v: got %s", tc, got)
		}
	}
	log := fmt.Sprint(mustDo(t, admin, "slowlog", "get", -1))
	if !strings.Contains(log, "auth (redacted) auth2 (redacted) (redacted) keys own") || strings.Contains(log+n.Log(), "hunter2") {
		t.Errorf("the slow log: %s", log)
	}
}
