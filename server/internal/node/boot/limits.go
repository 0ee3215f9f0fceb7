package boot

import (
	"fmt"
	"log/slog"
	"math"
	"syscall"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/humanize"
	"github.com/ringcache/ringcache/internal/sizing"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

const (
	minMemory     = 16 << 20 // about what an idle node needs, without its executable
	advisedMemory = 64 << 20

	removeAddressLimit = "remove the limit (ulimit -v unlimited, or LimitAS=infinity in systemd), and use maxmemory or a cgroup to limit memory"
)

// checkMemory returns an error if no node can run in memory bytes, and warns if one barely can. 0 means unknown.
func checkMemory(log *slog.Logger, memory int64) error {
	if memory == 0 || memory >= advisedMemory {
		return nil
	}
	action := "raise the limit of the container or service to at least " + humanize.Bytes(advisedMemory)
	if memory < minMemory {
		return fmt.Errorf("the memory limit of %s is too low to run a node: %s", humanize.Bytes(memory), action)
	}
	log.Warn("the memory limit is very low, so the node may be killed under load: "+action, "memory", humanize.Bytes(memory))
	return nil
}

// warnMaxMemory warns if maxmemory has changed to a value that cachectl doctor also reports as too high.
func warnMaxMemory(log *slog.Logger, old, now config.Size, memory int64) {
	if now != old && sizing.TooHigh(int64(now), memory) {
		log.Warn("maxmemory is too high for the container or machine, so the node may be killed as it fills: set maxmemory to 75% or less",
			"maxmemory", humanize.Bytes(int64(now)), "memory", humanize.Bytes(memory), "advised", humanize.Bytes(sizing.Advised(memory)))
	}
}

// reserveAddressSpace maps the keyspace's arenas, so that a lack of address space fails the start and not a write.
func reserveAddressSpace(log *slog.Logger, keyspace *store.Keyspace) error {
	if err := keyspace.MapArenas(^store.LockSet(0)); err != nil {
		return fmt.Errorf("a node needs %s of free address space (not memory): %s: %w", humanize.Bytes(store.AddressSpace), removeAddressLimit, err)
	}
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_AS, &limit) == nil && limit.Cur < math.MaxInt64 {
		log.Warn("the address space is limited, so cross-node commands may fail and large values may crash the node: "+removeAddressLimit,
			"limit", humanize.Bytes(int64(limit.Cur)))
	}
	return nil
}
