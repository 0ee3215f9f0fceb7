package registry

import (
	"github.com/ringcache/ringcache/server/internal/scripting/engine"
	"github.com/ringcache/ringcache/server/script/lua"
)

const (
	// memoryDivisor gives scripts half of the memory that the recommended maxmemory of 75% leaves.
	memoryDivisor = 8
	minMemory     = 16 << 20
	// ampleMemory is the memory from which all long-running scripts may reach their own limits at once.
	ampleMemory = 16 << 30
)

// memoryLimits returns the bytes for one long-running script, and the quota for all of them, if they need one. memory
// is [Options.Memory].
func memoryLimits(memory int64) (each int, all *lua.Quota) {
	if memory == 0 || memory >= ampleMemory {
		return engine.DefaultMemory, nil
	}
	budget := int(max(minMemory, memory/memoryDivisor))
	return min(budget, engine.DefaultMemory), lua.NewQuota(budget)
}

// RunningBytes returns the memory that long-running scripts have drawn from their shared quota.
func (reg *Registry) RunningBytes() int64 {
	if reg.quota == nil {
		return 0
	}
	return int64(reg.quota.Used())
}
