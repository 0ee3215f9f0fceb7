package client

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestTLS(t *testing.T) {
	ctx, certs, port := t.Context(), testenv.NewCerts(t, "localhost"), strconv.Itoa(testenv.FreePort(t))
	plain := testenv.RedisServer(t, append(certs.Flags(), "--tls-port", port)...)
	doDirect(t, plain, "ACL", "SETUSER", "app", "on", ">p/w", "~*", "+@all")
	config := certs.Client()
	url := "rediss://app:p%2Fw@localhost:" + port + "/2"

	c := openCache(t, CacheOptions{TLSConfig: config, Timeout: time.Minute}, url)
	must(t, c.Set(ctx, "k", "v", 0))
	warm(t, c, "k")
	if v, err := c.Do(ctx, "ACL", "WHOAMI"); v.Str != "app" {
		t.Errorf("logged in as %q: %v", v.Str, err)
	}
	m, err := c.conns[0].ensureConnected(ctx)
	if err != nil || !m.probe(time.Minute) || !c.discover(ctx, m.node) {
		t.Errorf("the probe or discovery failed: %v", err)
	}
	conn, err := Dial(ctx, url, Options{TLSConfig: config})
	must(t, err)
	defer conn.Close()
	if v, err := conn.Do(ctx, "GET", "k"); v.Str != "v" {
		t.Errorf("Dial ignored the database: %q, %v", v.Str, err)
	}

	if _, err := Dial(ctx, url, Options{}); !errors.Is(err, ErrHandshake) || !errors.As(err, new(*tls.CertificateVerificationError)) {
		t.Errorf("an unknown CA: %v", err)
	}
	if _, err := Open(ctx, []string{"127.0.0.1:" + port}, CacheOptions{TLSConfig: config, Timeout: time.Minute}); !errors.As(err, new(x509.HostnameError)) {
		t.Errorf("a wrong host name: %v", err)
	}
	if _, err := Dial(ctx, plain, Options{User: "app"}); !errors.As(err, new(*ServerError)) {
		t.Errorf("a user without its password must not become the default user: %v", err)
	}
}

func TestUserNameIsIgnoredWithoutUsers(t *testing.T) {
	for _, flags := range [][]string{nil, {"--rename-command", "ACL", "HIDDEN"}} { // nodes before 0.3.0 have no ACL
		addr := testenv.RedisServer(t, flags...)
		for _, proto := range []int{2, 3} {
			conn, err := Dial(t.Context(), addr, Options{User: "app", Proto: proto})
			must(t, err)
			info, err := conn.Do(t.Context(), "CLIENT", "INFO")
			if conn.Close(); !strings.Contains(info.Str, "resp="+strconv.Itoa(proto)) {
				t.Errorf("RESP%d: %q, %v", proto, info.Str, err)
			}
		}
		if _, err := Dial(t.Context(), addr, Options{User: "app", Password: "p"}); err == nil {
			t.Error("a wrong password was ignored")
		}
	}
}
