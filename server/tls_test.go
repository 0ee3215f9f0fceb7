package server_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/ports"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/tlsconf"
	"github.com/ringcache/ringcache/server"
)

func tlsSettings(certs *testenv.Certs, more ...string) map[string]string {
	s := map[string]string{"tls-cert-file": certs.CertFile, "tls-key-file": certs.KeyFile, "tls-ca-cert-file": certs.CAFile}
	for i := 0; i < len(more); i += 2 {
		s[more[i]] = more[i+1]
	}
	return s
}

func connectTLS(t *testing.T, node *server.Node, conf *tls.Config) *redis.Client {
	rdb := redis.NewClient(&redis.Options{Addr: node.TLSAddr(), TLSConfig: conf, DialTimeout: time.Minute, ReadTimeout: -1, MaxRetries: -1})
	t.Cleanup(func() { rdb.Close() })
	return rdb
}

// wantText checks the printed form of a value, or of a command with its result.
func wantText(t *testing.T, got any, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("got %v, want %q", got, want)
	}
}

func TestTLSPorts(t *testing.T) {
	ctx, certs := t.Context(), testenv.NewCerts(t)
	node := start(t, server.Config{Port: server.FreePort, TLSPort: server.FreePort, Settings: tlsSettings(certs)})
	plain, secure := connect(t, node, ""), connectTLS(t, node, certs.Client())
	port, tlsPort := int(ports.Of(node.Addr())), int(ports.Of(node.TLSAddr()))
	advertises := func(cl *redis.Client, want int) {
		t.Helper()
		awaitCondition(t, fmt.Sprint("port ", want, " in CLUSTER SLOTS"), func() bool {
			slots := cl.ClusterSlots(ctx).Val() //nolint:staticcheck // CLUSTER SLOTS is the command under test
			return len(slots) > 0 && int(ports.Of(slots[0].Nodes[0].Addr)) == want
		})
		wantText(t, cl.ClusterNodes(ctx), fmt.Sprintf(":%d@%d", want, port+config.BusPortOffset))
	}
	advertises(plain, port+config.ShardPortOffset)
	advertises(secure, tlsPort+config.ShardPortOffset)
	wantText(t, secure.ClusterShards(ctx), fmt.Sprint(port+config.ShardPortOffset, tlsPort+config.ShardPortOffset))
	wantText(t, secure.Do(ctx, "cluster", "status"), `"tls_addr":"`+node.TLSAddr())

	// A busy port rolls back the other settings of the command.
	busy, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", testenv.FreePort(t)))
	must(t, err)
	defer busy.Close()
	wantText(t, plain.Do(ctx, "config", "set", "port", 0, "tls-auth-clients", "no", "tls-port", ports.Of(busy.Addr().String())), "already in use")
	must(t, connect(t, node, "").Ping(ctx).Err())
	must(t, connectTLS(t, node, certs.Client()).Ping(ctx).Err())
	if connectTLS(t, node, &tls.Config{RootCAs: certs.CA.Pool()}).Ping(ctx).Err() == nil {
		t.Error("a client without a certificate is served")
	}

	must(t, plain.Do(ctx, "config", "set", "port", 0, "cluster-announce-tls-port", 443).Err())
	advertises(secure, 443)
	wantText(t, secure.ClusterShards(ctx), " 0 443 ")
	wantText(t, plain.Info(ctx, "server"), fmt.Sprint("tcp_port:", tlsPort))
	wantText(t, secure.ConfigSet(ctx, "tls-port", "0"), "cannot both be 0")
	must(t, secure.ConfigSet(ctx, "port", strconv.Itoa(port)).Err())
	advertises(connect(t, node, ""), port+config.ShardPortOffset)
}

func TestTLSOnly(t *testing.T) {
	testenv.SkipUnderRace(t, "TestTLSPorts runs the same goroutines")
	ctx, certs := t.Context(), testenv.NewCerts(t)
	cfg := server.Config{TLSPort: server.FreePort, HTTPPort: server.FreePort, Settings: tlsSettings(certs, "port", "0", "http-tls", "yes", "node-timeout", "5s")}
	cfg.Join = []string{start(t, cfg).TLSAddr()}
	node := start(t, cfg)
	wantText(t, node.Addr(), node.TLSAddr())
	rdb := connectTLS(t, node, certs.Client())
	get := func(conf *tls.Config, path string) string {
		c := http.Client{Transport: &http.Transport{TLSClientConfig: conf, DisableKeepAlives: true}}
		resp, err := c.Get("https://" + node.HTTPAddr() + path)
		must(t, err)
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		must(t, err)
		return resp.Status + " " + string(body)
	}
	for path, want := range map[string]string{"/healthz": "200 OK", "/ready": "ready", "/readyz?scope=node": "ready", "/metrics": "403", "/": "403", "/healthz/../": "403"} {
		wantText(t, get(&tls.Config{RootCAs: certs.CA.Pool()}, path), want)
	}

	must(t, os.WriteFile(certs.KeyFile, certs.CA.KeyPEM, 0o600))
	wantText(t, rdb.ConfigSet(ctx, "tls-key-file", certs.KeyFile), "does not match")
	must(t, connectTLS(t, node, certs.Client()).ConfigSet(ctx, "maxclients", "100").Err())

	short, _, _ := certs.Issue(t, tlsconf.Request{Hosts: []string{"127.0.0.1"}, ValidFor: 24 * time.Hour})
	must(t, short.Write(certs.CertFile, certs.KeyFile))
	must(t, rdb.ConfigSet(ctx, "tls-key-file", certs.KeyFile).Err())
	wantText(t, rdb.Info(ctx), fmt.Sprintf("tls_server_cert_serial:%X\r\ntls_server_cert_expires_in_seconds:8", short.TLS.Leaf.SerialNumber.Bytes()))
	wantText(t, get(certs.Client(), "/metrics"), fmt.Sprint(`expiry_timestamp_seconds{role="server"} `, float64(short.TLS.Leaf.NotAfter.Unix())))
	wantText(t, rdb.Do(ctx, "cluster", "view", "doctor"), "A TLS certificate (server) expires")
}

func TestTLSLoginByCertificate(t *testing.T) {
	ctx, certs := t.Context(), testenv.NewCerts(t)
	node := start(t, server.Config{Port: server.FreePort, TLSPort: server.FreePort, Password: "p", Settings: tlsSettings(certs)})
	admin := connect(t, node, "p")
	whoami := func() *redis.Cmd { return connectTLS(t, node, certs.Client()).Do(ctx, "acl", "whoami") }
	must(t, admin.ACLSetUser(ctx, "node", "on", "+@all").Err())
	wantText(t, whoami(), "NOAUTH")
	must(t, admin.ConfigSet(ctx, "tls-auth-clients-user", "CN").Err())
	wantText(t, whoami().Val(), "node")
	must(t, admin.ACLSetUser(ctx, "node", "off").Err())
	wantText(t, whoami(), "NOAUTH")
}
