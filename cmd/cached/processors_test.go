package main

import (
	"math"
	"os"
	"path/filepath"
	"testing"

	"github.com/ringcache/ringcache/internal/cgroup"
	"github.com/ringcache/ringcache/internal/config"
)

// CPU limits are found in cgroup v1 and v2, and determine the number of event loops.
func TestProcessorLimit(t *testing.T) {
	const own = "proc/self/cgroup"
	for name, c := range map[string]struct {
		files map[string]string
		want  int
	}{
		"no groups":    {nil, math.MaxInt},
		"container":    {map[string]string{own: "0::/\n", "sys/fs/cgroup/cpu.max": "200000 100000\n"}, 2},
		"part of one":  {map[string]string{own: "0::/\n", "sys/fs/cgroup/cpu.max": "10000 100000\n"}, 1},
		"one and part": {map[string]string{own: "0::/\n", "sys/fs/cgroup/cpu.max": "150000 100000\n"}, 2},
		"no limit":     {map[string]string{own: "0::/\n", "sys/fs/cgroup/cpu.max": "max 100000\n"}, math.MaxInt},
		"service": {map[string]string{
			own: "0::/system.slice/cached.service\n", "sys/fs/cgroup/system.slice/cpu.max": "300000 100000\n",
			"sys/fs/cgroup/system.slice/cached.service/cpu.max": "max 100000\n",
		}, 3},
		"version 1": {map[string]string{
			own: "5:cpuset:/\n4:cpu,cpuacct:/docker/ab:c\n0::/\n",
			"sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us": "400000\n", "sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us": "100000\n",
		}, 4},
		"version 1 without a limit": {map[string]string{
			own:                                  "4:cpu:/\n",
			"sys/fs/cgroup/cpu/cpu.cfs_quota_us": "-1\n", "sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n",
		}, math.MaxInt},
		"nonsense": {map[string]string{own: "x\n::\n0::../..\n0::/a//b/\n", "sys/fs/cgroup/cpu.max": "1 0 x"}, math.MaxInt},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for file, text := range c.files {
				file = filepath.Join(dir, file)
				if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			root := os.DirFS(dir)
			for _, cpus := range []int{2, 1024} {
				if got, want := processors(cgroup.Machine{Processors: float64(cpus)}.Within(root)), min(c.want, cpus); got != want {
					t.Errorf("%d of %d processors, want %d", got, cpus, want)
				}
			}
		})
	}
	for procs, want := range map[int]int{1: 1, 2: 1, 4: 2, 64: 32} {
		if got := loops(new(config.Config), procs); got != want {
			t.Errorf("%d loops for %d processors, want %d", got, procs, want)
		}
	}
	if got := loops(&config.Config{Threads: 7}, 2); got != 7 {
		t.Errorf("%d loops where --threads says 7", got)
	}
}
