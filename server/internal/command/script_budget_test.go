package command

import (
	"strconv"
	"testing"
)

// The scripts exceed the basic budget by their memory, so that the outcome does not depend on the machine's speed.
func TestWideScriptBudget(t *testing.T) {
	const (
		allSlots = "redis.call('dbsize') "
		large    = "local s = string.rep('x', 5e6) "
		write    = "redis.call('set', 'a', 1) "
	)
	declared := []string{"8000"}
	for i := range 8000 {
		declared = append(declared, strconv.Itoa(i))
	}
	for _, tc := range []struct {
		name, script  string
		keys          []string
		peers, onLoop bool
		endless       bool // only the clock stops it
		maxMemory     int64
	}{
		{name: "all slots", script: allSlots + large + write, onLoop: true},
		{name: "declared slots", script: large + write, keys: declared, onLoop: true},
		{name: "with peers", script: write + allSlots + large, peers: true},
		{name: "one slot", script: "for i = 1, 5000 do redis.call('incr', '{a}' .. i) end " + large},
		{name: "endless", script: write + "for i = 1, 100 do redis.call('incr', i) end while true do end", endless: true},
		{name: "too much garbage", script: write + allSlots + large + "for i = 1, 10 do local t = s .. i end"},
		{name: "too many writes", script: allSlots + large + "for i = 1, 10 do redis.call('set', 'a', s) end"},
		{name: "unbounded write", script: write + allSlots + large + "redis.call('setrange', 'a', 1e6, 'x')"},
		{name: "unbounded write first", script: allSlots + "redis.call('setrange', 'a', 10, 'x') " + large},
		{name: "above maxmemory", script: allSlots + large + "redis.call('set', 'b', s) " + write, maxMemory: 4 << 20},
	} {
		cl := newCluster(1)
		c := cl.nodes[0]
		c.Node = &tightNode{limitNode: limitNode{limit: tc.maxMemory}, ks: c.KS, free: 1 << 30}
		c.SingleNode = func() bool { return !tc.peers }
		args := tc.keys
		if args == nil {
			args = []string{"0"}
		}
		if tc.endless {
			cl.eval(tc.script, args...)
		} else {
			cl.evalUntimed(t, tc.script, args...)
		}
		onLoop, want := !c.needsTxn, ":0\r\n"
		if tc.onLoop {
			want = ":1\r\n"
		}
		if keys := cl.text("DBSIZE"); onLoop != tc.onLoop || keys != want {
			t.Errorf("%s: finished on the event loop: %v; DBSIZE %q", tc.name, onLoop, keys)
		}
	}
}
