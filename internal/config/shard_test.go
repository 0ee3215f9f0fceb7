package config

import (
	"bytes"
	"net"
	"strings"
	"testing"
)

func TestShardPort(t *testing.T) {
	machine := func() ([]net.Addr, error) {
		return []net.Addr{&net.IPNet{IP: net.IPv4(10, 0, 0, 4), Mask: net.CIDRMask(24, 32)}}, nil
	}
	for _, test := range []struct {
		want int
		args string
	}{
		{12500, ""},
		{11879, "--port 6379"},
		{8000, "--shard-port 8000"},
		{0, "--shard-port no"},
		{12500, "--cluster-announce-ip 10.0.0.4"},
		{12500, "--cluster-announce-port 7000"},
		{0, "--cluster-announce-ip 192.0.2.1"}, // behind NAT
		{0, "--cluster-announce-ip cache.example"},
		{0, "--cluster-announce-port 7001"},
		{8000, "--cluster-announce-port 7001 --shard-port 8000"},
		{12500, "--cluster-announce-ip 127.0.0.1"},
		{0, "--bind 0.0.0.0 --protected-mode no --cluster-announce-ip 1.1.1.1"},
		{0, "--bind * --protected-mode no --cluster-announce-ip 127.0.0.1"}, // a container with mapped ports
	} {
		c := parse(t, strings.Fields(test.args)...)
		if got := c.ShardPortFor(machine); got != test.want {
			t.Errorf("%q: shard port %d, want %d", test.args, got, test.want)
		}
	}
	for _, bad := range []string{"", "yes", "0", "-1", "+8000", "65536", "7000", "17000", "8000x", "AUTO "} {
		_, _, err := Parse([]string{"--shard-port=" + bad}, "", "", &bytes.Buffer{})
		if err == nil || !strings.Contains(err.Error(), "--shard-port "+bad+": expected auto, no, or a port") {
			t.Errorf("%q: %v", bad, err)
		}
	}
}

// Only an automatic shard port on a non-loopback address can be unexpectedly firewalled.
func TestShardPortAssumed(t *testing.T) {
	for args, want := range map[string]bool{
		"":                                   false,
		"--bind 127.0.0.1,*":                 true,
		"--bind 10.0.0.4":                    true,
		"--bind 10.0.0.4 --shard-port 12000": false,
		"--bind 10.0.0.4 --shard-port no":    false,
	} {
		if c := parse(t, append(strings.Fields(args), "--protected-mode", "no")...); c.ShardPortAssumed() != want {
			t.Errorf("%q: %v", args, !want)
		}
	}
}
