// Package cgroup reads the CPU and memory limits of the process from Linux control groups, versions 1 and 2.
//
// It only reads, and it never fails: a limit that cannot be read counts as no limit.
package cgroup

import (
	"cmp"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Machine describes the resources available to a process.
type Machine struct {
	Processors float64 // may be a fraction, in a container
	Memory     int64   // bytes; 0 = not known
}

// unlimited is a lower bound for what cgroup v1 reports as no memory limit. The exact value depends on the page size.
const unlimited = 1 << 62

// Within caps m at the limits of the process's control groups. root is the root file system.
func (m Machine) Within(root fs.FS) Machine {
	for _, dir := range groupDirs(root, "cpu") {
		quota, period := readInt(root, dir+"/cpu.max", 0), readInt(root, dir+"/cpu.max", 1)
		if quota == 0 { // fall back to the files of cgroup v1
			quota, period = readInt(root, dir+"/cpu.cfs_quota_us", 0), readInt(root, dir+"/cpu.cfs_period_us", 0)
		}
		if quota > 0 && period > 0 {
			m.Processors = min(m.Processors, float64(quota)/float64(period))
		}
	}
	for _, dir := range groupDirs(root, "memory") {
		for _, limit := range memoryLimits(root, dir) {
			if limit > 0 && limit < cmp.Or(m.Memory, unlimited) {
				m.Memory = limit
			}
		}
	}
	return m
}

// memoryLimits returns the memory limits of one group, with 0 for those that are not set.
func memoryLimits(root fs.FS, dir string) []int64 {
	if limit := readInt(root, dir+"/memory.limit_in_bytes", 0); limit > 0 {
		// Only cgroup v1 reveals the limits of ancestors that are not mounted in a container.
		return []int64{limit, readStat(root, dir+"/memory.stat", "hierarchical_memory_limit")}
	}
	// Above memory.high, the kernel throttles the process until it has reclaimed memory. Without swap it cannot, and
	// the node hangs. The soft limit of cgroup v1 does not throttle.
	return []int64{readInt(root, dir+"/memory.max", 0), readInt(root, dir+"/memory.high", 0)}
}

// groupDirs returns the directories of a controller for the process's group and all its ancestors.
func groupDirs(root fs.FS, controller string) (dirs []string) {
	text, _ := fs.ReadFile(root, "proc/self/cgroup") // exists only on Linux
	for line := range strings.Lines(string(text)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3) // number, controllers, path
		var mounts []string
		switch {
		case len(fields) < 3:
		case fields[1] == "": // cgroup v2 lists no controllers
			mounts = []string{"", "unified"}
		case slices.Contains(strings.Split(fields[1], ","), controller):
			mounts = slices.Compact([]string{controller, fields[1]})
		}
		for _, mount := range mounts {
			// In a container the path may be that of the host, while the container's own group is at the top.
			for group := path.Clean("/" + fields[2]); ; group = path.Dir(group) {
				dirs = append(dirs, path.Join("sys/fs/cgroup", mount, group))
				if group == "/" {
					break
				}
			}
		}
	}
	return dirs
}

// readStat returns the positive value of a name in a file with one name and value per line, or 0.
func readStat(root fs.FS, file, name string) int64 {
	text, _ := fs.ReadFile(root, file)
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, name+" "); ok {
			n, _ := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
			return max(0, n)
		}
	}
	return 0
}

// readInt returns the given zero-based field of a file as a positive integer, or 0 if it is not one.
func readInt(root fs.FS, file string, field int) int64 {
	text, _ := fs.ReadFile(root, file)
	if words := strings.Fields(string(text)); field < len(words) {
		if n, err := strconv.ParseInt(words[field], 10, 64); err == nil {
			return max(0, n)
		}
	}
	return 0
}
