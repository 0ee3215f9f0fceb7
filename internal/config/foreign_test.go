package config

import (
	"strings"
	"testing"
)

func TestForeignVariables(t *testing.T) {
	for _, c := range []struct {
		name, value string
		cfg         Config
		warns       bool
	}{
		{"REDIS_PASSWORD", "s3cret", Config{}, true},
		{"REDIS_PASSWORD", "s3cret", Config{RequirePass: "other"}, true},
		{"REDIS_PASSWORD", "s3cret", Config{RequirePass: "s3cret"}, false},
		{"REDIS_PASSWORD", "s3cret", Config{ACLFile: "users.acl"}, false},
		{"REDIS_PASSWORD", "", Config{RequirePass: "other"}, false},
		{"VALKEY_PASSWORD_FILE", "/run/s3cret", Config{}, true},
		{"REDIS_ARGS", "--requirepass s3cret", Config{}, true},
		{"REDIS_ARGS", "--save 60 1", Config{}, false},
		{"VALKEY_EXTRA_FLAGS", "--requirepass s3cret", Config{RequirePass: "s3cret"}, false},
		{"REDIS_TLS_ENABLED", "yes", Config{}, true},
		{"REDIS_TLS_ENABLED", "no", Config{}, false},
	} {
		c.cfg.readForeignVariables(func(name string) string { return map[string]string{c.name: c.value}[name] })
		if (len(c.cfg.Notes) > 0) != c.warns {
			t.Errorf("%s=%s with the password %q: got %v", c.name, c.value, c.cfg.RequirePass, c.cfg.Notes)
		}
		for _, n := range c.cfg.Notes {
			if !strings.Contains(n.Text, c.name) || strings.Contains(n.Text, "s3cret") {
				t.Errorf("%s: the warning is %q", c.name, n.Text)
			}
		}
	}
}

func TestForeignPassword(t *testing.T) {
	for _, c := range []struct {
		name, value, arg string
		want             bool
	}{
		{"REDIS_PASSWORD", "s3cret", "--port=1", true},
		{"VALKEY_PASSWORD_FILE", "/run/s3cret", "--port=1", true},
		{"REDIS_ARGS", "--requirepass s3cret", "--port=1", true},
		{"REDIS_ARGS", "--save 60 1", "--port=1", false},
		{"REDIS_PASSWORD", "s3cret", "--requirepass=", false},
	} {
		t.Run(c.name+c.arg, func(t *testing.T) {
			t.Setenv(c.name, c.value)
			if got := parse(t, c.arg); got.ForeignPassword != c.want || got.RequirePass != "" {
				t.Errorf("got %v, and the password %q", got.ForeignPassword, got.RequirePass)
			}
		})
	}
}
