package config

import (
	"errors"
	"strings"
)

// ReplicasSetting names the replica count. Unlike the shared settings, it has its own field in the cluster map.
const ReplicasSetting = "replicas"

// IsShared reports whether the named setting has a single value, stored by the cluster.
func IsShared(name string) bool {
	s := lookup(name)
	return s != nil && s.shared
}

// Shared returns the shared settings by name, formatted as in CONFIG GET, but with "" for a default. The cluster
// stores them in that form, so that it need not store a setting that was never used.
func (c *Config) Shared() map[string]string {
	values := c.values(func(s *setting) bool { return s.shared })
	for name, value := range values {
		if value == SharedDefault(name) {
			values[name] = ""
		}
	}
	return values
}

// SharedDefault returns the value that "" stands for in the named entry of [Config.Shared].
func SharedDefault(name string) string {
	s := lookup(name)
	return s.format(s.fieldOf(new(Default())))
}

// ClusterWideName returns the canonical name of a "clusterwide" setting; ok is false for any other. These settings
// affect data or replies. Each node starts with its own value, until CONFIG SET on the client port overrides all.
func ClusterWideName(name string) (current string, ok bool) {
	s := lookup(name)
	if s == nil || !s.clusterWide {
		return "", false
	}
	return s.name, true
}

// ClusterWide returns the "clusterwide" settings by name, formatted as in CONFIG GET.
func (c *Config) ClusterWide() map[string]string {
	return c.values(func(s *setting) bool { return s.clusterWide })
}

func (c *Config) values(match func(*setting) bool) map[string]string {
	values := map[string]string{}
	for _, s := range settings() {
		if match(s) {
			values[s.name] = s.format(s.fieldOf(c))
		}
	}
	return values
}

// Events is the value of notify-keyspace-events, with its letters in Redis's canonical order.
type Events string

// String returns the letters.
func (e Events) String() string { return string(e) }

const (
	allEvents    = "g$lshzxetd" // the event classes that the letter A stands for
	eventLetters = allEvents + "nKEm"
)

var errEvents = errors.New("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.") //nolint:staticcheck // clients know this text from Redis

func parseEvents(text string) (Events, error) {
	if strings.Trim(text, "A"+eventLetters) != "" {
		return "", errEvents
	}
	all := strings.Contains(text, "A")
	var has strings.Builder
	for _, letter := range eventLetters {
		if strings.ContainsRune(text, letter) || all && strings.ContainsRune(allEvents, letter) {
			has.WriteRune(letter)
		}
	}
	return Events(strings.Replace(has.String(), allEvents, "A", 1)), nil
}
