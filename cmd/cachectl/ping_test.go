package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPing(t *testing.T) {
	t.Setenv("RINGCACHE_REQUIREPASS", "outdated")
	for reply, want := range map[string]string{
		"+PONG\r\n":                            "exit 0\n",
		"-NOAUTH Authentication required.\r\n": "exit 0\n",
		"HTTP/1.1 400 Bad Request\r\n":         "exit 1\n",
	} {
		n := startNode(t, map[string][]string{"PING": {reply}})
		got := call(t, false, "-a", n.addr, "ping", "-o", "json")
		if !strings.HasSuffix(got, want) || strings.Contains(got, `"alive":true`) != (want == "exit 0\n") {
			t.Errorf("reply %q: got %s, want %s", reply, got, want)
		}
	}
	if got := call(t, false, "-a", "unix:"+filepath.Join(t.TempDir(), "none"), "ping"); !strings.HasSuffix(got, "exit 1\n") {
		t.Errorf("no node: %s", got)
	}
}

func TestPingReadsAddressFile(t *testing.T) {
	dir := t.TempDir()
	file, dead := filepath.Join(dir, "addresses"), "unix:"+filepath.Join(dir, "none")
	n := startNode(t, map[string][]string{"PING": {"+PONG\r\n"}})
	if err := os.WriteFile(file, []byte(dead+"\nnot an address\n"+n.addr+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("RINGCACHE_ADDRESS_FILE", file)
	if got := call(t, false, "ping"); !strings.Contains(got, n.addr+" is alive") {
		t.Errorf("without -a: %s", got)
	}
	if got := call(t, false, "-a", dead, "ping"); !strings.HasSuffix(got, "exit 1\n") {
		t.Errorf("the file outranks -a: %s", got)
	}
	if got := readAddresses(strings.NewReader("a:1\ntls:a:2\nunix:/a\n"), true); len(got) != 1 || got[0] != "a:2" {
		t.Errorf("with TLS: %q", got)
	}
}

func FuzzReadAddresses(f *testing.F) {
	f.Add("127.0.0.1:7000\ntls:[::1]:7001\nunix:/run/a b\n\nlocalhost\n127.0.0.1:70")
	f.Fuzz(func(t *testing.T, text string) {
		addrs := readAddresses(strings.NewReader(text), false)
		if len(addrs) > strings.Count(text, "\n") {
			t.Errorf("%q has fewer complete lines than %q", text, addrs)
		}
		for _, addr := range addrs {
			if _, port := splitAddress(addr); !isPort(port) && !strings.HasPrefix(addr, "unix:") {
				t.Errorf("%q is no address", addr)
			}
		}
	})
}
