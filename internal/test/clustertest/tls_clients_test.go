package clustertest

import (
	"context"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestTLSClientPrograms uses mutual TLS and a certificate that is valid for localhost, but not for its address.
func TestTLSClientPrograms(t *testing.T) {
	parallel(t)
	const name = "Localhost" // redis-py replaces the lowercase name with its address
	ctx, certs := t.Context(), testenv.NewCerts(t, "localhost")
	c := Start(t, Options{})
	keys := writeListedKeys(t, c)
	first := testenv.FreePorts(t, len(c.Nodes))
	for i, n := range c.Nodes {
		if err := n.Client().Do(ctx, "config", "set", "tls-port", first+i, "port", 0,
			"tls-cert-file", certs.CertFile, "tls-key-file", certs.KeyFile, "tls-ca-cert-file", certs.CAFile,
			"cluster-announce-hostname", name, "cluster-preferred-endpoint-type", "hostname").Err(); err != nil {
			t.Fatal(err)
		}
	}
	port := strconv.Itoa(first)
	for i := range c.Nodes { // cluster clients ask any node, and ports and names spread separately
		cl := (&Node{t: t, host: name, Port: first + i, TLS: certs}).Client()
		Eventually(t, readyTimeout, "all TLS ports and host names", func() bool {
			return strings.Count(cl.Do(ctx, "cluster", "status").String(), "tls_shard_addr") == len(c.Nodes) &&
				strings.Count(cl.ClusterNodes(ctx).Val(), ","+name) == len(c.Nodes)
		})
	}
	verifiesName := func(t *testing.T, mode string, list func(host string) (keyListing, error)) {
		t.Helper()
		findsOnce(t, mode, keys, func() (keyListing, error) { return list(name) })
		want := "certificate"
		if mode == "ioredis cluster" {
			want = "Failed to refresh slots cache" // it hides the cause
		}
		if _, err := list("127.0.0.1"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s, with a wrong name: %v", mode, err)
		}
	}
	modes := []string{"plain", "cluster"}
	for _, mode := range modes {
		verifiesName(t, "go-redis "+mode, func(host string) (keyListing, error) {
			cl := redis.NewUniversalClient(&redis.UniversalOptions{
				Addrs: []string{host + ":" + port}, IsClusterMode: mode == "cluster", TLSConfig: certs.Client(), MaxRetries: -1, DialerRetries: 1,
				DialTimeout: replyTimeout, ReadTimeout: replyTimeout,
			})
			defer cl.Close()
			size, err := cl.DBSize(ctx).Result()
			return keyListing{keys: size}, err
		})
	}
	t.Run("libraries", func(t *testing.T) {
		dir := testenv.Clients(t)
		for _, library := range []string{"ioredis", "redis-py"} {
			for _, mode := range modes {
				verifiesName(t, library+" "+mode, func(host string) (keyListing, error) {
					return runLibrary(filepath.Join(dir, library), mode, &Node{host: host, Port: first}, certs.CAFile, certs.CertFile, certs.KeyFile)
				})
			}
		}
	})
	t.Run("tools", func(t *testing.T) { // they verify the chain, but never the host name
		anonymous := []string{"-h", "localhost", "-p", port, "--tls", "--cacert", certs.CAFile}
		flags := slices.Concat(anonymous, []string{"--cert", certs.CertFile, "--key", certs.KeyFile})
		for _, test := range [][2]string{
			{"redis-cli get " + keys[0], keys[0]},
			{"redis-cli -c get " + keys[1], keys[1]},
			{"redis-cli --cluster info localhost:" + port, "300 keys in 3 masters"},
			{"redis-benchmark -n 200 -c 3 -t get --csv", `"GET"`},
			{"redis-benchmark -n 200 -c 3 -t get --csv --cluster", `"GET"`},
		} {
			words := strings.Fields(test[0])
			if got := tool(t, "", words[0], slices.Concat(flags, words[1:])...); !strings.Contains(got, test[1]) {
				t.Errorf("%s: got %q, want %q", test[0], got, test[1])
			}
		}
		bounded, cancel := context.WithTimeout(ctx, toolTimeout)
		defer cancel()
		if out, err := testenv.CommandContext(bounded, testenv.Tool(t, "redis-cli"), append(anonymous, "ping")...).Output(); err == nil {
			t.Errorf("without a certificate: %s", out)
		}
	})
}
