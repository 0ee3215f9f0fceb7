package config

import (
	"cmp"
	"log/slog"
	"strings"
)

// Other images, such as Bitnami's, protect Redis through variables. These must not prevent a start, or lock out the
// clients of an existing node: the official images ignore them, and many Compose files set them only for a command or
// a health check.

// PasswordMarkerFile is an empty file in the data directory. It exists while the node has the requirepass that it
// started with, or another.
const PasswordMarkerFile = "password-required"

// ForeignPassword describes a password that the operator has given in a variable of another image.
type ForeignPassword struct {
	Variable string // the variable's name, or "" if there is none
	// Offered is the password for a new data directory. It is "" if a setting decides on the default user's password,
	// or if the variable yields none.
	Offered string
}

// readForeignVariables sets ForeignPassword, and warns of each variable whose protection the node lacks.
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
			name, text, effect := prefix+v.name, get(v.name), "has no effect"
			if text == "" {
				continue
			}
			if v.isPassword {
				c.ForeignPassword.Variable = cmp.Or(c.ForeignPassword.Variable, name)
			}
			if undecided := !hasLogin && !c.NoPassword && c.ForeignPassword.Offered == ""; undecided {
				if password := passwordIn(v.name, text); password != "" {
					c.ForeignPassword, effect = ForeignPassword{name, password}, "protects only a node that has had it since its first start"
				}
			}
			if v.unmet {
				c.Notes = append(c.Notes, Note{slog.LevelWarn, "the variable " + name + " " + effect + ": " + v.remedy})
			}
		}
	}
}

// passwordIn returns the valid password that a variable yields, or "". name lacks the prefix.
func passwordIn(name, text string) string {
	switch {
	case name == "PASSWORD" && lookup("requirepass").check(text) == nil:
		return text
	case name == "PASSWORD_FILE" && isRereadable(text): // a pipe would block the start
		password, _ := ReadSecret(text) // the variable then has no effect, and the warning says so
		return password
	}
	return ""
}
