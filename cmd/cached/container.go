package main

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/ring/control"
)

// cutOwnName drops a leading "cached", as in `docker run IMAGE cached ARGS`, where the entry point is cached already.
func cutOwnName(args []string) []string {
	if len(args) > 1 && filepath.Base(args[1]) == "cached" {
		return args[1:]
	}
	return args
}

// noteForeignVariables warns of variables with which other images protect Redis. They must not take effect or prevent
// the start: the official images ignore them too, and many Compose files set them only for a command or a health check.
func noteForeignVariables(cfg *config.Config, getenv func(string) string) {
	hasUsers := cfg.ACLFile != "" || cfg.UserLines != ""
	hasLogin := hasUsers || cfg.RequirePass != ""
	for _, prefix := range []string{"REDIS_", "VALKEY_"} {
		setsPassword := func(name string) bool { return strings.Contains(getenv(prefix+name), "requirepass") }
		tls := strings.ToLower(getenv(prefix + "TLS_ENABLED"))
		for _, v := range []struct {
			name   string
			unmet  bool // the node lacks what the variable asks for
			remedy string
		}{
			{"PASSWORD", !hasUsers && getenv(prefix+"PASSWORD") != cfg.RequirePass, "to require that password, set RINGCACHE_REQUIREPASS"},
			{"PASSWORD_FILE", !hasLogin, "to require that password, set RINGCACHE_REQUIREPASS_FILE"},
			{"ARGS", !hasLogin && setsPassword("ARGS"), "to require its password, pass its options as arguments"},
			{"EXTRA_FLAGS", !hasLogin && setsPassword("EXTRA_FLAGS"), "to require its password, pass its options as arguments"},
			{"ACLFILE", !hasUsers, "to load those users, set RINGCACHE_ACLFILE"},
			{"DISABLE_COMMANDS", !hasUsers, "to forbid those commands, use ACL rules"},
			{"TLS_ENABLED", cfg.TLSPort == 0 && (tls == "yes" || tls == "true"), "to turn on TLS, set RINGCACHE_TLS_PORT"},
		} {
			if v.unmet && getenv(prefix+v.name) != "" {
				cfg.Notes = append(cfg.Notes, config.Note{Level: slog.LevelWarn, Text: "the variable " + prefix + v.name + " has no effect: " + v.remedy})
			}
		}
	}
}

// keepImageDir keeps a node from losing its identity and keys to the dir of a config file. Images up to 0.3.0 ignored
// that line, so a node whose data is in the image's default directory goes on ignoring it.
func keepImageDir(cfg *config.Config, args []string, getenv func(string) string) {
	usual := getenv("RINGCACHE_DEFAULT_DIR")
	isDirFlag := func(arg string) bool { return arg == "--dir" || strings.HasPrefix(arg, "--dir=") }
	hasFile := cfg.File != "" || cfg.ReadStdin
	fromFile := hasFile && getenv("RINGCACHE_DIR") == "" && !slices.ContainsFunc(args, isDirFlag)
	isMember := func(dir string) bool {
		cluster, err := control.ClusterOf(dir)
		return err == nil && cluster != ""
	}
	if usual == "" || !fromFile {
		return
	}
	if isMember(usual) && !isMember(cfg.DataDir()) {
		cfg.Notes = append(cfg.Notes, config.Note{Level: slog.LevelWarn, Text: fmt.Sprintf(
			"this node's data is in %s, so it ignores the config file's dir %s: remove that line, or pass --dir %[2]s to start a new, empty node",
			usual, cfg.DataDir())})
		cfg.Dir = usual
	}
}
