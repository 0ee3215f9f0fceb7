package config

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestSentinelSettings(t *testing.T) {
	for args, want := range map[string]string{
		"--sentinel-port 26379 --client-mode cluster":                      "needs --client-mode standalone",
		"--sentinel-port 7000":                                             "choose another",
		"--sentinel-port 12500":                                            "choose another",
		"--sentinel-port 17000":                                            "choose another",
		"--sentinel-port 26379 --sentinel-tls-port 26379":                  "choose another",
		"--sentinel-port 26379 --port 0 --unixsocket s":                    "needs --port or --tls-port",
		"--sentinel-port 26379 --bind 0.0.0.0":                             "--protected-mode no",
		"--sentinel-port 26379 --sentinel-master-names=,":                  "1 to 16 names",
		"--sentinel-port 26379 --sentinel-master-names a,a":                "twice",
		"--sentinel-port 26379 --sentinel-master-names é":                  "ASCII",
		"--sentinel-requirepass a --sentinel-requirepass-file /nonexisted": "both set",
	} {
		if _, _, err := Parse(strings.Fields(args), "", "", io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}

	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := FromValues(map[string]string{"sentinel-port": "26379", "sentinel-master-names": "a, b", "sentinel-requirepass-file": file})
	if err != nil || c.ClientMode != ClientModeStandalone || !c.ModeImplied {
		t.Errorf("mode %s, implied %v, error %v", c.ClientMode, c.ModeImplied, err)
	}
	if !slices.Equal(c.MasterNames(), []string{"a", "b"}) || c.SentinelPass != "secret" {
		t.Errorf("names %q, password %q", c.MasterNames(), c.SentinelPass)
	}
}
