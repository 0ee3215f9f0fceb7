package server

import (
	"io/fs"
	"math"
	"runtime"

	"github.com/ringcache/ringcache/server/internal/observe/resources"
)

// processors is how many processors the process may use: those of the machine, or fewer if its container or service has a
// limit. Go looks for such limits too, but not in the groups above the process's own group.
func processors(root fs.FS) int {
	return max(1, min(runtime.NumCPU(), processorLimit(root)))
}

// processorLimit is the lowest limit of all control groups that the process is in, rounded up to whole processors. root is
// the system's root directory. The result is math.MaxInt if there is no limit.
func processorLimit(root fs.FS) int {
	if limit := (resources.Machine{Processors: math.MaxInt32}).Within(root).Processors; limit < math.MaxInt32 {
		return int(math.Ceil(limit))
	}
	return math.MaxInt
}
