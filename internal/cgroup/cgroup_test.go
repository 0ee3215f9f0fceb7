package cgroup

import (
	"testing"
	"testing/fstest"
)

func TestMachine(t *testing.T) {
	const top = "sys/fs/cgroup/"
	for name, test := range map[string]struct {
		files map[string]string
		want  Machine
	}{
		"no groups": {nil, Machine{8, 1 << 30}},
		"no limits": {map[string]string{"proc/self/cgroup": "0::/\n", top + "cpu.max": "max 100000", top + "memory.max": "max"}, Machine{8, 1 << 30}},
		"version 2, with a limit above": {map[string]string{
			"proc/self/cgroup": "0::/a/b\n", top + "a/b/cpu.max": "50000 100000", top + "a/b/memory.max": "9000", top + "a/memory.max": "4096\n",
		}, Machine{0.5, 4096}},
		"version 1, with the path of the host": {map[string]string{
			"proc/self/cgroup": "4:cpu,cpuacct:/docker/x\n3:memory:/docker/x\nodd\n", top + "cpu,cpuacct/cpu.cfs_quota_us": "250000",
			top + "cpu,cpuacct/cpu.cfs_period_us": "100000", top + "memory/memory.limit_in_bytes": "8192",
		}, Machine{2.5, 8192}},
		"version 2, with memory.high": {map[string]string{
			"proc/self/cgroup": "0::/a\n", top + "a/memory.max": "9000", top + "a/memory.high": "8192\n",
		}, Machine{8, 8192}},
		"version 2, with memory.high above": {map[string]string{
			"proc/self/cgroup": "0::/a/b\n", top + "a/b/memory.max": "max", top + "a/b/memory.high": "max", top + "a/memory.high": "4096",
		}, Machine{8, 4096}},
		"version 1, with a limit above": {map[string]string{
			"proc/self/cgroup": "3:memory:/a/b\n", top + "memory/a/b/memory.limit_in_bytes": "9223372036854771712",
			top + "memory/a/memory.limit_in_bytes": "4096", top + "memory/a/b/memory.soft_limit_in_bytes": "1024",
		}, Machine{8, 4096}},
		"version 1, with a limit above that is not mounted": {map[string]string{
			"proc/self/cgroup": "3:memory:/pod/x\n", top + "memory/memory.limit_in_bytes": "9223372036854771712",
			top + "memory/memory.stat": "rss 100\nhierarchical_memory_limit 4096\nhierarchical_memsw_limit 2048\n",
		}, Machine{8, 4096}},
		"version 1 without limits": {map[string]string{
			"proc/self/cgroup": "4:cpu:/\n3:memory:/\n", top + "cpu/cpu.cfs_quota_us": "-1", top + "cpu/cpu.cfs_period_us": "100000",
			top + "memory/memory.limit_in_bytes": "9223372036854771712", top + "memory/memory.stat": "hierarchical_memory_limit 9223372036854771712\n",
		}, Machine{8, 1 << 30}},
	} {
		root := fstest.MapFS{}
		for file, text := range test.files {
			root[file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := (Machine{8, 1 << 30}).Within(root); got != test.want {
			t.Errorf("%s: %+v, want %+v", name, got, test.want)
		}
		if test.want.Memory == 1<<30 {
			test.want.Memory = 0
		}
		if got := (Machine{Processors: 8}).Within(root); got != test.want {
			t.Errorf("%s, on a machine with unknown memory: %+v, want %+v", name, got, test.want)
		}
	}
}
