package config

import (
	"context"
	"log/slog"
	"strings"
)

// Note is a log message produced while parsing settings.
type Note struct {
	Level slog.Level
	Text  string
}

// Log writes c.Notes to log.
func (c *Config) Log(log *slog.Logger) {
	for _, n := range c.Notes {
		log.Log(context.Background(), n.Level, n.Text)
	}
}

// noEffectNotes returns notes about those of the given settings that have no effect: a warning for each one that would
// change what the operator gets from Redis, and a list of the others. given has their values by name.
func (c *Config) noEffectNotes(given map[string]string) (notes []Note) {
	var list []string
	add := func(name, warning, hint string) {
		if warning != "" {
			notes = append(notes, Note{slog.LevelWarn, name + " " + printable(given[name]) + ": " + warning})
		} else {
			list = append(list, name+hint)
		}
	}
	for _, s := range settings() {
		text, ok := given[s.name]
		if !ok || s.noEffectReason == "" {
			continue
		}
		warning, hint := c.contextWarning(s.name, text), ""
		if s.warning != "" && s.shown(c) != s.harmless {
			warning = s.warning
		}
		if s.instead != "" {
			hint = " (see " + s.instead + ")"
		}
		add(s.name, warning, hint)
	}
	for _, name := range newerIgnored {
		if text, ok := given[name]; ok {
			add(name, ignoredWarning(name, text), "")
		}
	}
	if len(list) > 0 {
		notes = append(notes, Note{slog.LevelInfo, "ignoring Redis settings that have no effect in ringcache: " + strings.Join(list, ", ")})
	}
	return notes
}
