package config

import (
	"strings"
	"testing"
)

func TestInvalidHostname(t *testing.T) {
	for name, want := range map[string]string{"a_b": "may only contain", strings.Repeat("a", 256): "less than 256"} {
		if _, err := FromValues(map[string]string{"cluster-announce-hostname": name}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("flag %s: got %v, want %q", name, err, want)
		}
		// A file that version 0.2.0 accepted must still load.
		lines, notes, err := ParseFile("cluster-announce-hostname " + name)
		if err != nil || lines[0].Value != "" || len(notes) != 1 || !strings.Contains(notes[0].Text, want) {
			t.Errorf("file with %s: got %v, %v, %v; want a warning", name, lines, notes, err)
		}
	}
}

func TestLogLevelWarn(t *testing.T) {
	if got := parse(t, "--loglevel", "warn").LogLevel; got != "warning" {
		t.Errorf("got %q, want warning", got)
	}
}
