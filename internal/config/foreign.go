package config

import (
	"log/slog"
	"strings"
)

// Other images, such as Bitnami's, protect Redis through variables. These must not take effect or prevent a start: the
// official images ignore them, and many Compose files set them only for a command, a health check or another service.

// readForeignVariables warns of each variable whose protection the node lacks, and sets ForeignPassword.
func (c *Config) readForeignVariables(getenv func(string) string) {
	hasUsers := c.ACLFile != "" || c.UserLines != ""
	hasLogin := hasUsers || c.RequirePass != ""
	for _, prefix := range []string{"REDIS_", "VALKEY_"} {
		get := func(name string) string { return CutLineEnd(getenv(prefix + name)) }
		setsPassword := func(name string) bool { return strings.Contains(get(name), "requirepass") }
		tls := strings.ToLower(get("TLS_ENABLED"))
		for _, v := range []struct {
			name       string
			isPassword bool
			unmet      bool // the node lacks what the variable asks for
			remedy     string
		}{
			{"PASSWORD_FILE", true, !hasLogin, "to require that password, set RINGCACHE_REQUIREPASS_FILE"},
			{"PASSWORD", true, !hasUsers && get("PASSWORD") != c.RequirePass, "to require that password, set RINGCACHE_REQUIREPASS"},
			{"ARGS", setsPassword("ARGS"), !hasLogin && setsPassword("ARGS"), "to require its password, pass its options as arguments"},
			{"EXTRA_FLAGS", setsPassword("EXTRA_FLAGS"), !hasLogin && setsPassword("EXTRA_FLAGS"), "to require its password, pass its options as arguments"},
			{"ACLFILE", false, !hasUsers, "to load those users, set RINGCACHE_ACLFILE"},
			{"DISABLE_COMMANDS", false, !hasUsers && c.Renames == nil, "to disable those commands, use rename-command"},
			{"TLS_ENABLED", false, c.TLSPort == 0 && (tls == "yes" || tls == "true"), "to turn on TLS, set RINGCACHE_TLS_PORT"},
		} {
			name := prefix + v.name
			if get(v.name) == "" {
				continue
			}
			c.ForeignPassword = c.ForeignPassword || v.isPassword && !c.NoPassword
			if v.unmet {
				c.Notes = append(c.Notes, Note{slog.LevelWarn, "the variable " + name + " has no effect: " + v.remedy})
			}
		}
	}
}
