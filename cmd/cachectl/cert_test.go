package main

import (
	"crypto/tls"
	"crypto/x509"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/tlsconf"
)

// says runs a command line, whose output must contain each of want.
func says(t *testing.T, line string, want ...string) {
	t.Helper()
	got := call(t, false, strings.Fields(line)...)
	for _, part := range want {
		if !strings.Contains(got, part) {
			t.Errorf("%s: want %q in:\n%s", line, part, got)
		}
	}
}

func loadPair(t *testing.T, base string) tls.Certificate {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(base+".crt", base+".key")
	if err != nil {
		t.Fatal(err)
	}
	return pair
}

func TestCert(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("RINGCACHE_CACERT", "tls/ca.crt") // does not exist yet
	files := func() map[string]string {
		all := map[string]string{}
		paths, _ := filepath.Glob("tls/*")
		for _, path := range paths {
			text, _ := os.ReadFile(path)
			all[path] = string(text)
			if info, _ := os.Stat(path); !strings.HasSuffix(path, ".crt") && info.Mode() != 0o600 {
				t.Errorf("%s has mode %v", path, info.Mode())
			}
		}
		return all
	}
	says(t, "cert --renew", "cannot use the CA", "exit 1")
	says(t, "cert *.cache.test ::1 --client app", "tls/app.key, valid for 365 days", "exit 0")
	before := files()
	for _, args := range []string{"", "h:7000", "a,b", "h --days 0", "h --name ../x", "--renew --client CA", "--client node", "--client a,a"} {
		says(t, "cert "+args, "exit 2")
	}
	says(t, "cert h", "--renew", "exit 1")
	says(t, "cert --client new,app", "tls/app.crt", "exit 1")
	if len(before) != 6 || !maps.Equal(before, files()) {
		t.Fatal("a refused command changed files")
	}

	says(t, "cert --renew --days 3650 -o json", `"cert":"tls/node.crt"`, "exit 0")
	for path, text := range files() {
		if (text == before[path]) != strings.HasPrefix(path, "tls/ca.") {
			t.Errorf("%s: a renewal must replace everything but the CA", path)
		}
	}
	roots := (&tlsconf.Cert{TLS: loadPair(t, "tls/ca")}).Pool()
	for _, host := range []string{"a.cache.test", "::1"} {
		if _, err := loadPair(t, "tls/node").Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: host}); err != nil {
			t.Error(err)
		}
	}
	if app := loadPair(t, "tls/app").Leaf; app.Subject.CommonName != "app" || slices.Contains(app.ExtKeyUsage, x509.ExtKeyUsageServerAuth) {
		t.Errorf("the client certificate is for %v, with usages %v", app.Subject, app.ExtKeyUsage)
	}

	os.WriteFile("tls/bad.crt", []byte("junk"), 0o600)
	says(t, "cert --renew", "cannot renew tls/bad.crt", "exit 1")
	os.Remove("tls/ca.key")
	says(t, "cert --client new", "cannot use the CA", "exit 1")
}
