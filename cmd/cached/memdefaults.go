package main

import (
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/cgroup"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/humanize"
	"github.com/ringcache/ringcache/internal/sizing"
)

// An embedded node gets neither the warning nor the defaults of this file: its program decides how memory is shared.

// noLimitAdvice follows the statement that maxmemory is not set.
const noLimitAdvice = "keys can take all memory, until the kernel kills the process"

// lacksMaxMemory reports whether nobody has chosen a maxmemory. An explicit 0 is a choice.
func lacksMaxMemory(cfg *config.Config) bool { return !slices.Contains(cfg.GivenLimits, "maxmemory") }

// noteMissingMaxMemory adds a warning to the notes, which the node logs once.
func noteMissingMaxMemory(cfg *config.Config) {
	if lacksMaxMemory(cfg) {
		cfg.Notes = append(cfg.Notes, config.Note{Level: slog.LevelWarn, Text: "maxmemory is not set, so " + noLimitAdvice +
			": set it, for example to 75%, and for a cache also set maxmemory-policy; maxmemory 0 turns this warning off"})
	}
}

// containerMemory returns the memory limit of the process's cgroups in bytes, or 0 if there is none.
func containerMemory() int64 { return cgroup.Machine{}.Within(os.DirFS("/")).Memory }

// fitBuffers lowers the default buffer limits for a container of the given size. Otherwise one slow client or replica
// could get the node killed before it reaches its limit.
func fitBuffers(cfg *config.Config, memory int64) {
	most := config.Size(sizing.Buffer(memory))
	if memory == 0 || most >= config.Default().QueryBufferLimit { // the highest of the defaults
		return
	}
	var lowered []string
	lower := func(name string, limits ...*config.Size) {
		for _, limit := range limits {
			if !slices.Contains(cfg.GivenLimits, name) && (*limit == 0 || *limit > most) {
				*limit, lowered = most, append(lowered, name)
			}
		}
	}
	lower("client-query-buffer-limit", &cfg.QueryBufferLimit)
	lower("client-output-buffer-limit", &cfg.OutputLimits[config.ClassNormal].Hard, &cfg.OutputLimits[config.ClassPubSub].Hard)
	lower("replica-buffer", &cfg.ReplicaBuffer)
	if len(lowered) > 0 {
		cfg.Notes = append(cfg.Notes, config.Note{Level: slog.LevelInfo, Text: fmt.Sprintf("with a memory limit of %s, these settings default to %s: %s",
			humanize.Bytes(memory), humanize.Bytes(int64(most)), strings.Join(slices.Compact(lowered), ", "))})
	}
}
