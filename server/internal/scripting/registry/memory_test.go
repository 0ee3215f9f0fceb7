package registry

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/scripting/engine"
)

func TestMemoryLimits(t *testing.T) {
	for memory, want := range map[int64]int{0: 256 << 20, 64 << 20: 16 << 20, 512 << 20: 64 << 20, 4 << 30: 256 << 20, 16 << 30: 256 << 20} {
		if each, all := memoryLimits(memory); each != want || (all == nil) != (memory == 0 || memory == 16<<30) {
			t.Errorf("with %d bytes: %d for each script, and the quota %v", memory, each, all)
		}
	}
}

func TestConcurrentScriptsShareMemory(t *testing.T) {
	reg := New(Options{Memory: 128 << 20})
	const (
		large   = `local t = {} for i = 1, 100 do t[i] = string.rep("x", 1e5) end `
		garbage = `for i = 1, 200 do local s = string.rep("x", 1e5) end `
		refused = "not enough memory"
	)
	compile := func(source string) *engine.Script {
		s, err := engine.Compile(source + "return 'done'")
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	expect := func(source, want string) {
		t.Helper()
		if got := reg.RunLong(nil, compile(source), &engine.Request{Proto: 2}); !strings.Contains(string(got), want) {
			t.Errorf("%s: %q, want %q", source, got, want)
		}
	}
	overlapped := false
	other := engine.New(engine.Options{Log: func(int, string) { // runs while the script below holds its memory
		overlapped = true
		expect(large, refused)
		expect(garbage, "done")
	}})
	reply := other.Run(t.Context(), nil, compile(large+`redis.log(redis.LOG_WARNING, "x") `), &engine.Request{Proto: 2, Quota: reg.quota})
	if !overlapped {
		t.Fatalf("the first script failed: %q", reply)
	}
	expect(large+large, refused)
	expect(large, "done") // both successful and failed runs have released their memory
}
