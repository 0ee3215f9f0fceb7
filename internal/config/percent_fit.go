package config

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/humanize"
	"github.com/ringcache/ringcache/internal/sizing"
)

// fitPercent is percentOf, but leaves the memory that a node needs besides its keys.
func fitPercent(memory int64, text string) (Size, error) {
	size, err := percentOf(memory, text)
	return min(size, Size(max(1, sizing.Ceiling(memory)))), err
}

// percentNotes returns a note if text is a percentage that fitPercent lowers.
func percentNotes(memory int64, text string) []Note {
	asked, err := percentOf(memory, text)
	fitted, _ := fitPercent(memory, text)
	if !strings.HasSuffix(text, "%") || err != nil || fitted == asked {
		return nil
	}
	return []Note{{slog.LevelWarn, fmt.Sprintf(
		"maxmemory is %s instead of %s of %s, because the node needs the other %s for itself and its buffers: raise the memory limit, or give a size",
		humanize.Bytes(int64(fitted)), text, humanize.Bytes(memory), humanize.Bytes(memory-int64(fitted)))}}
}

// givenLimits returns those of names that cached would otherwise warn about, or fit to its container.
func givenLimits(names []string) (given []string) {
	for _, name := range []string{"maxmemory", "replica-buffer"} {
		if slices.Contains(names, name) {
			given = append(given, name)
		}
	}
	return given
}
