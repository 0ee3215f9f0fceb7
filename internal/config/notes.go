package config

import (
	"context"
	"log/slog"
	"slices"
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

// noEffectNotes returns notes about those of the named settings that have no effect.
func (c *Config) noEffectNotes(names []string) (notes []Note) {
	var list []string
	for _, s := range settings() {
		switch {
		case s.noEffectReason == "" || !slices.Contains(names, s.name):
		case s.warning != "" && s.format(s.fieldOf(c)) != s.defaultValue:
			notes = append(notes, Note{slog.LevelWarn, s.name + " " + s.format(s.fieldOf(c)) + ": " + s.warning})
		case s.instead != "":
			list = append(list, s.name+" (see "+s.instead+")")
		default:
			list = append(list, s.name)
		}
	}
	for _, name := range newerIgnored {
		if slices.Contains(names, name) {
			list = append(list, name)
		}
	}
	if len(list) > 0 {
		notes = append(notes, Note{slog.LevelInfo, "ignoring Redis settings that have no effect in ringcache: " + strings.Join(list, ", ")})
	}
	return notes
}
