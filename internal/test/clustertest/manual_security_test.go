package clustertest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/tlsconf"
)

// securityClaims checks what the page says that its users can and cannot do.
const securityClaims = "```console" + `
$ ctl() { cachectl --cert tls/$1.crt --key tls/$1.key "${@:2}" 2>&1; }
$ can() { u=$1; shift; for c; do out=$(ctl $u $c) || echo "$c: $out"; done; }
$ cannot() { u=$1; shift; for c; do [[ $($u $c) == *NOPERM* ]] || echo "$c was not denied"; done; }
$ cannot 'cli app' 'KEYS x' 'SCAN 0' RANDOMKEY 'CLUSTER GETKEYSINSLOT 1 1' 'CLUSTER HOTKEYS' FLUSHALL 'FUNCTION FLUSH'
$ cannot 'cli app' 'CONFIG SET timeout 0' 'PUBLISH other x' 'ACL LIST'
$ cannot 'ctl app' 'drain 7002' 'failover 7002' 'remove 7002' rebalance hotkeys logs
$ cli app PUBLISH app:events x
(integer) 0
$ can monitor ping status nodes 'wait --timeout 2m' '--user monitor status'
$ ctl monitor --user admin status >/dev/null || echo refused
refused
$ cannot 'ctl monitor' logs hotkeys 'key app:greeting' 'drain 7002'
$ cannot 'cli operator' 'GET app:greeting' 'ACL SETUSER x' 'CONFIG SET timeout 0' MONITOR
$ cannot 'ctl operator' 'key app:greeting' logs hotkeys
$ can operator 'wait --timeout 2m' top slots 'rebalance --dry-run' 'remove --drain 7002'
$ cli admin ACL SETUSER operator '(+cluster|view +get %R~*)'
OK
$ can operator logs advise hotkeys 'key app:greeting'
$ cli node GET app:greeting
(error) NOAUTH Authentication required.
` + "```\n"

// TestManualSecurity runs docs/security.md, and then uses its cluster.
func TestManualSecurity(t *testing.T) {
	testenv.Tool(t, "redis-cli")
	testenv.Tool(t, "openssl")
	parallel(t)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	page, err := os.ReadFile("../../../docs/security.md")
	check(err)
	sh := newManualShell(t, filepath.Dir(Binary(t)))
	check(sh.exec(`PATH=$BINARIES:$PATH`))
	check(sh.follow(string(page) + securityClaims))

	helperKeys := regexp.MustCompile("~ringcache:[^`]+").FindAllString(string(page), -1)
	check(sh.run(manualStep{command: "cli admin ACL SETUSER app '" + strings.Join(helperKeys, "' '") + "'", output: "OK\n"}))
	config, err := tlsconf.Client(tlsconf.ClientOptions{CAFile: sh.dir + "/tls/ca.crt", CertFile: sh.dir + "/tls/app.crt", KeyFile: sh.dir + "/tls/app.key"})
	check(err)
	ctx := t.Context()
	cache, err := client.Open(ctx, []string{fmt.Sprint("rediss://localhost:", sh.firstPort)}, client.CacheOptions{TLSConfig: config, Timeout: replyTimeout})
	check(err)
	defer cache.Close()
	_, err = cache.Fetch(ctx, "app:k", time.Hour, func(context.Context) (string, error) { return "v", nil }, client.AllowStale(time.Hour))
	check(err)
	check(sh.run(manualStep{command: "cli app GET app:k", output: `"v"`}))
	check(errors.Join(cache.Set(ctx, "app:k", "w", 0), cache.Delete(ctx, "app:k")))
}
