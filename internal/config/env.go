package config

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

// EnvPrefix starts every setting's environment variable, as in RINGCACHE_NODE_TIMEOUT.
const EnvPrefix = "RINGCACHE"

var (
	// otherVariables matches the variables of cachectl and the tests.
	otherVariables = regexp.MustCompile(`^RINGCACHE_(ADDR|USER|TLS|CACERT|CERT|KEY|SNI|STRICT|SEED|SOAK|PAGE|FAULTS|FAULTS_FOR|MODEL_OPS|KEYS|CLIENTS|MEMBERS|TEST_.*)$`)
	// serviceVariables matches what Kubernetes injects for a service named ringcache or ringcache-x.
	serviceVariables = regexp.MustCompile(`^RINGCACHE_(.+_)?(SERVICE_HOST|SERVICE_PORT(_.*)?|PORT_[0-9]+_(TCP|UDP|SCTP)(_.*)?)$`)
	serviceAddress   = regexp.MustCompile(`^(tcp|udp|sctp)://`)
)

var errEmptyLine = errors.New("is an empty line")

func envName(name string) string {
	return EnvPrefix + "_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// IsKubernetesServiceVar reports whether a variable is a service address rather than a setting. For a service named
// ringcache, Kubernetes sets RINGCACHE_PORT to something like tcp://10.96.0.7:7000.
func IsKubernetesServiceVar(name, value string) bool {
	return strings.HasSuffix(name, "_PORT") && serviceAddress.MatchString(value)
}

// environment holds the settings in the environment, by name.
type environment struct {
	values   map[string]string
	defaults map[string]string // see defaultPrefix
	notes    []Note
}

// readEnv reads the environment. It strips trailing newlines, which often come from files.
func readEnv() (environment, error) {
	values, defaults := make(map[string]string), make(map[string]string)
	ours := make(map[string]bool)
	var skipped []string
	var notes []Note
	for _, s := range settings() {
		names := []string{s.name, defaultPrefix + s.name}
		if s.alias != "" {
			names = append([]string{s.alias, defaultPrefix + s.alias}, names...)
		}
		for _, name := range names {
			v := envName(name)
			ours[v] = true
			text, ok := os.LookupEnv(v)
			if !ok {
				continue
			}
			if IsKubernetesServiceVar(v, text) {
				skipped = append(skipped, v)
				continue
			}
			value, differs := nearestValue(s, CutLineEnd(text))
			if differs != "" {
				notes = append(notes, Note{slog.LevelWarn, v + ": " + differs})
			}
			if err := s.check(value); CutLineEnd(text) == "" && text != "" {
				return environment{}, fmt.Errorf("--%s: %w (from the variable %s)", s.name, errEmptyLine, v)
			} else if err != nil {
				return environment{}, fmt.Errorf("--%s: %w (from the variable %s)", s.name, err, v)
			}
			if strings.HasPrefix(name, defaultPrefix) {
				defaults[s.name] = value
			} else {
				values[s.name] = value
			}
		}
	}
	for name := range defaults {
		// Compose and shells turn an unset variable into an empty one, which must not remove a default password.
		if s := lookup(strings.TrimSuffix(name, "-file")); s != nil && s.secret {
			maps.DeleteFunc(values, func(given, text string) bool { return text == "" && strings.TrimSuffix(given, "-file") == s.name })
		}
	}
	for _, pair := range os.Environ() {
		name, value, _ := strings.Cut(pair, "=")
		if !strings.HasPrefix(name, EnvPrefix+"_") || ours[name] || otherVariables.MatchString(name) || serviceVariables.MatchString(name) || IsKubernetesServiceVar(name, value) {
			continue
		}
		hint := ""
		if near := suggestNames(strings.ReplaceAll(strings.ToLower(name[len(EnvPrefix)+1:]), "_", "-")); len(near) > 0 {
			hint = "; did you mean " + envName(near[0]) + "?"
		}
		notes = append(notes, Note{slog.LevelWarn, "the variable " + printable(name) + " is not a setting and is ignored" + hint})
	}
	if skipped != nil {
		notes = append(notes, Note{slog.LevelInfo, "ignoring variables that Kubernetes sets to service addresses: " + strings.Join(skipped, ", ")})
	}
	slices.SortFunc(notes, func(a, b Note) int { return strings.Compare(a.Text, b.Text) })
	return environment{values, defaults, notes}, nil
}
