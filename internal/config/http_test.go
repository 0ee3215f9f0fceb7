package config

import (
	"io"
	"strings"
	"testing"
)

func TestHTTPAddrs(t *testing.T) {
	for args, want := range map[string]string{
		"--http-bind *":    "",
		"--http-port 8000": "127.0.0.1:8000",
		"--http-port 8000 --bind 127.0.0.2,127.0.0.3":    "127.0.0.2:8000 127.0.0.3:8000",
		"--http-port 8000 --http-bind *,::*":             ":8000 open",
		"--http-port 8000 --http-bind * --requirepass x": ":8000",
		"--http-port 8000 --http-bind 127.0.0.1:8000":    "--http-bind 127.0.0.1:8000: " + errNotBareHost.Error(),
		"--http-port 7000":                               "--http-port 7000 is the client port: choose another",
		"--http-port 17000":                              "--http-port 17000 is the cluster bus port: choose another",
	} {
		c, _, err := Parse(strings.Fields(args), "", "", io.Discard)
		if err != nil {
			t.Fatalf("%s: %v", args, err)
		}
		addrs, err := c.HTTPAddrs()
		got := strings.Join(addrs, " ")
		if err != nil {
			got = err.Error()
		} else if c.HTTPExposed() && c.RequirePass == "" {
			got += " open"
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", args, got, want)
		}
	}
}
