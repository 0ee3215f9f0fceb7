package config

import (
	"errors"
	"strings"
)

// Settings with the word "shared" in their tag have one value in the whole cluster, which keeps it. Their default must be the empty text.

// ReplicasSetting is the number of replicas. It has one value in the whole cluster too, but its own place in the map.
const ReplicasSetting = "replicas"

// IsShared reports whether a name is that of such a setting.
func IsShared(name string) bool {
	s := lookup(name)
	return s != nil && s.shared
}

// Shared returns the values of all such settings by their names, as CONFIG GET shows them.
func (c *Config) Shared() map[string]string {
	return c.values(func(s *setting) bool { return s.shared })
}

// Settings with the word "clusterwide" in their tag govern data or replies. Each node starts with its own flag, and
// CONFIG SET at the client port overrides the flags of all nodes.

// ClusterWideName returns the current name of such a setting, given any of its names. ok is false for other settings.
func ClusterWideName(name string) (current string, ok bool) {
	s := lookup(name)
	if s == nil || !s.clusterWide {
		return "", false
	}
	return s.name, true
}

// ClusterWide returns the values of all such settings by their names, as CONFIG GET shows them.
func (c *Config) ClusterWide() map[string]string {
	return c.values(func(s *setting) bool { return s.clusterWide })
}

func (c *Config) values(match func(*setting) bool) map[string]string {
	values := map[string]string{}
	for _, s := range settings() {
		if match(s) {
			values[s.name] = s.show(s.of(c))
		}
	}
	return values
}

// Events is the value of notify-keyspace-events: letters for classes of events and for the channels that get them, in the order in which Redis shows them.
type Events string

// String returns the letters.
func (e Events) String() string { return string(e) }

const (
	allEvents    = "g$lshzxetd" // what A stands for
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
