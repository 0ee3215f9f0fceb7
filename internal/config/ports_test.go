package config

import (
	"fmt"
	"io"
	"strings"
	"testing"
)

func describePorts(c *Config) string {
	addr, _ := c.Advertised(nil)
	text := fmt.Sprintf("%s %s %s shards %d %d", addr, c.BusAddrs()[0], c.DataDir(), c.ShardPortFor(nil), c.ForTLS().ShardPortFor(nil))
	return strings.ReplaceAll(text, "127.0.0.1:", "")
}

func TestTLSPorts(t *testing.T) {
	for args, want := range map[string]string{
		"--tls-port 7400":                                          "7000 17000 ringcache-7000 shards 12500 12900",
		"--tls-port 7400 --shard-port 9":                           "7000 17000 ringcache-7000 shards 9 12900",
		"--tls-port 7400 --shard-port no":                          "7000 17000 ringcache-7000 shards 0 0",
		"--tls-port 7400 --port 0 --join localhost:1":              "7400 17400 ringcache-7400 shards 0 12900",
		"--tls-port 7400 --port 0 --shard-port 9":                  "7400 17400 ringcache-7400 shards 0 9",
		"--tls-port 7400 --port 0 --cluster-announce-tls-port 443": "443 17400 ringcache-7400 shards 0 0",
		"--tls-port 7000":                                          "or add --port 0",
		"--tls-port 12500":                                         "choose another",
		"--tls-port 17000":                                         "choose another",
		"--tls-port 7400 --http-port 7400":                         "choose another",
	} {
		c, _, err := Parse(strings.Fields(args), "", "", io.Discard)
		got := fmt.Sprint(err)
		if err == nil {
			got = describePorts(&c)
		}
		if !strings.HasSuffix(got, want) {
			t.Errorf("%s: got %s, want %s", args, got, want)
		}
	}
}

// A node that restarts itself must neither reopen the plain port nor change its identity.
func TestClosedPortSurvivesSelfRestart(t *testing.T) {
	c := Default()
	st := NewStore(c)
	if err := st.Set(pairs("tls-port", "7400", "port", "0")); err != nil {
		t.Fatal(err)
	}
	st.CopyLocal(&c)
	if got := describePorts(&c); got != "7000 17000 ringcache-7000 shards 0 12900" || !c.TLSOnly() {
		t.Errorf("got %s, port %d", got, c.Port)
	}
}

func TestTLSIsNeverSilentlyWeaker(t *testing.T) {
	c := parse(t, "--tls-replication", "yes", "--tls-ciphersuites", "TLS_AES_256_GCM_SHA384")
	if c.BusTLS() != BusTLSYes || !strings.Contains(fmt.Sprint(c.Notes), "not enforced") {
		t.Errorf("bus %s, notes %v", c.BusTLS(), c.Notes)
	}
}
