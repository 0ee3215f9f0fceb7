package main

import (
	"fmt"
	"log/slog"
	"os"
	"slices"

	"github.com/ringcache/ringcache/internal/cgroup"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/humanize"
	"github.com/ringcache/ringcache/internal/sizing"
)

// An embedded node gets neither the warning nor the default of this file: its program decides how memory is shared.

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

// fitReplicaBuffer lowers the default replica-buffer for a container of the given size. Otherwise one slow replica or
// disk could get the node killed. The clients' limits stay, because lower ones would refuse large requests and replies.
func fitReplicaBuffer(cfg *config.Config, memory int64) {
	most := config.Size(sizing.ReplicaBuffer(memory))
	if memory == 0 || most >= cfg.ReplicaBuffer || slices.Contains(cfg.GivenLimits, "replica-buffer") {
		return
	}
	cfg.ReplicaBuffer = most
	cfg.Notes = append(cfg.Notes, config.Note{Level: slog.LevelInfo, Text: fmt.Sprintf(
		"with a memory limit of %s, replica-buffer defaults to %s", humanize.Bytes(memory), humanize.Bytes(int64(most)))})
}
