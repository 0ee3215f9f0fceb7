package config

import (
	"path/filepath"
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

// A variable offers its password only if no setting decides, but is always remembered for the status.
func TestForeignPassword(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	write(t, file, "s3cret\n")
	for _, c := range []struct {
		name, value, arg, offered string
	}{
		{"REDIS_PASSWORD", "s3cret\n", "--port=1", "s3cret"},
		{"VALKEY_PASSWORD_FILE", file, "--port=1", "s3cret"},
		{"REDIS_PASSWORD_FILE", file + ".missing", "--port=1", ""},
		{"VALKEY_PASSWORD", "two\nlines", "--port=1", ""},
		{"REDIS_ARGS", "--requirepass s3cret", "--port=1", ""},
		{"REDIS_PASSWORD", "s3cret", "--requirepass=other", ""},
		{"REDIS_PASSWORD", "s3cret", "--requirepass=", ""},
		{"REDIS_PASSWORD", "s3cret", "--user=app on >s3cret", ""},
	} {
		t.Run(c.name+c.arg, func(t *testing.T) {
			t.Setenv(c.name, c.value)
			if got := parse(t, c.arg).ForeignPassword; got != (ForeignPassword{c.name, c.offered}) {
				t.Errorf("got %+v, want the password %q", got, c.offered)
			}
		})
	}
}
