package config

import (
	"bytes"
	"strings"
	"testing"
)

func TestUnprotected(t *testing.T) {
	for args, want := range map[string]bool{
		"--bind 0.0.0.0 --cluster-secret s":                 true,
		"--bind 127.0.0.1,10.0.0.4 --cluster-secret s":      true,
		"--bind * --protected-mode no":                      true,
		"--bind * --protected-mode no --requirepass p":      false,
		"--bind 0.0.0.0 --cluster-secret s --requirepass p": false,
		"--bind localhost,::1 --cluster-secret s":           false,
		"": false,

		"--bind * --cluster-secret s --tls-port 1":                                       true,
		"--bind * --cluster-secret s --tls-port 1 --port 0":                              false,
		"--bind * --protected-mode no --tls-port 1 --port 0":                             true,
		"--bind * --cluster-secret s --tls-port 1 --port 0 --tls-auth-clients optional":  true,
		"--bind * --cluster-secret s --tls-port 1 --port 0 --http-port 2":                true,
		"--bind * --cluster-secret s --tls-port 1 --port 0 --http-port 2 --http-tls yes": false,
	} {
		c, _, err := Parse(strings.Fields(args), "", "", &bytes.Buffer{})
		if err != nil {
			t.Fatal(err)
		}
		if open := c.Exposed() && c.RequirePass == ""; open != want {
			t.Errorf("%q: open is %v", args, open)
		}
	}
}
