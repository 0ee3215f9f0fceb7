package admin

import (
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

const errProfileActive = "ERR hotkey tracking session already in progress"

// hotkeysRow is the container HOTKEYS: https://redis.io/docs/latest/commands/hotkeys/
func hotkeysRow() *command.Row {
	const since, special = "8.6.0", "request_policy:special"
	count := command.IntParam("count")
	subs := []*command.Row{
		{
			Name: "start", Arity: -2, Complexity: "O(1)", Tips: []string{special}, Fn: hotkeysStart,
			Summary: "Starts to measure the CPU time or the network bytes of each key.", Note: "`SLOTS` works only at the shard port.",
			Params: []command.Param{
				{Name: "metrics", Type: command.TypeBlock, Token: "METRICS", Sub: []command.Param{count, command.TokenParam("cpu", "CPU").Opt(), command.TokenParam("net", "NET").Opt()}},
				command.IntParam("k").WithToken("COUNT").Opt(),
				command.IntParam("seconds").WithToken("DURATION").Opt(),
				command.IntParam("ratio").WithToken("SAMPLE").Opt(),
				{Name: "slots", Type: command.TypeBlock, Token: "SLOTS", Optional: true, Sub: []command.Param{count, command.IntParam("slot").Repeated()}},
			},
		},
		{Name: "stop", Arity: 2, Complexity: "O(1)", Tips: []string{special}, Summary: "Stops measuring, and keeps the result.", Fn: hotkeysStop},
		{
			Name: "get", Arity: 2, Complexity: "O(K) for K keys returned", Tips: []string{"nondeterministic_output", special, "response_policy:special"},
			Summary: "Returns the hottest keys and the totals of the current or last measurement.", Fn: hotkeysGet,
		},
		{Name: "reset", Arity: 2, Complexity: "O(1)", Tips: []string{special}, Summary: "Discards the result of a stopped measurement.", Fn: hotkeysReset},
	}
	for _, sub := range subs {
		sub.Flags, sub.Since, sub.Needs = command.Admin|command.NoScript|command.Slow|command.AllNodes, since, command.Always(feature.Redis8)
	}
	return command.HelpSince(command.Container(&command.Row{
		Name: "hotkeys", Arity: -2, Group: "server", Since: since, Complexity: "Depends on the subcommand",
		Summary: "Finds the keys that use the most CPU time or network bytes.", Note: "See [HOTKEYS](monitoring.md#hotkeys).",
	}, nil, nil, subs), since)
}

func isProfiling(c *command.Ctx) bool {
	return slices.ContainsFunc(scopeOf(c).Profiles(), func(p *stats.Profile) bool { return p.Active })
}

func hotkeysStart(c *command.Ctx) {
	opt := stats.ProfileOptions{ID: rand.Uint64(), StartMilli: c.Now, Count: 10, Sample: 1}
	switch refusal := parseProfile(c, &opt); {
	case isProfiling(c):
		c.Out.Error(errProfileActive)
	case refusal != "":
		c.Out.Error(refusal)
	case !scopeOf(c).StartProfile(opt):
		c.Out.Error(errProfileActive)
	default:
		c.Out.OK()
	}
}

// positiveArg parses an integer from 1 to most. For any other argument it returns the given error reply.
func positiveArg(arg []byte, most int64, otherwise string) (n int64, refusal string) {
	if n, ok := store.ParseInt(arg); ok && n >= 1 && n <= most {
		return n, ""
	}
	return 0, otherwise
}

// parseProfile reads the arguments of HOTKEYS START, and returns an error reply or "".
func parseProfile(c *command.Ctx, opt *stats.ProfileOptions) string {
	args, refusal := parseMetrics(c.Args[2:], opt)
	for refusal == "" && len(args) > 0 {
		if len(args) == 1 {
			return resp.ErrSyntax
		}
		name, value := args[0], args[1]
		switch args = args[2:]; {
		case is(name, "count"):
			opt.Count, refusal = positiveArg(value, 64, "ERR COUNT must be between 1 and 64")
		case is(name, "duration"):
			var seconds int64
			seconds, refusal = positiveArg(value, 1e6, "ERR DURATION must be between 1 and 1000000")
			opt.Duration = time.Duration(seconds) * time.Second
		case is(name, "sample"):
			opt.Sample, refusal = positiveArg(value, math.MaxInt32, "ERR SAMPLE ratio must be positive")
		case !is(name, "slots"):
			return resp.ErrSyntax
		case !command.AtShardPort(c):
			return "ERR SLOTS parameter cannot be used in non-cluster mode"
		case opt.Slots != nil:
			return "ERR SLOTS parameter already specified"
		default:
			opt.Slots = new(slots.Set)
			refusal = parseSlots(value, args, slotsInScope(c), opt.Slots)
			args = args[opt.Slots.Len():]
		}
	}
	return refusal
}

// parseMetrics reads METRICS count name.... Like Redis, it ignores an unknown name if another is known.
func parseMetrics(args [][]byte, opt *stats.ProfileOptions) (rest [][]byte, refusal string) {
	if len(args) < 2 || !is(args[0], "metrics") {
		return nil, "ERR METRICS parameter is required"
	}
	n, refusal := positiveArg(args[1], 2, "ERR METRICS count must be > 0 and <= 2")
	if refusal != "" {
		return nil, refusal
	}
	if args = args[2:]; len(args) < int(n) {
		return nil, "ERR METRICS count does not match number of metric types provided"
	}
	for name, on := range map[string]*bool{"CPU": &opt.CPU, "NET": &opt.Net} {
		if n == 2 && is(args[0], name) && is(args[1], name) {
			return nil, "ERR METRICS " + name + " defined more than once!"
		}
		*on = is(args[0], name) || is(args[n-1], name)
	}
	if !opt.CPU && !opt.Net {
		return nil, "ERR METRICS no valid metrics passed. Supported: CPU|NET"
	}
	return args[n:], ""
}

// parseSlots adds the first count arguments to selected, and returns an error reply or "".
func parseSlots(count []byte, args [][]byte, own, selected *slots.Set) string {
	n, refusal := positiveArg(count, slots.Count, "ERR SLOTS count must be between 1 and 16384")
	if len(args) < int(n) {
		return "ERR not enough slot numbers provided"
	}
	for _, arg := range args[:n] {
		slot, ok := store.ParseInt(arg)
		switch {
		case !ok || slot < 0 || slot >= slots.Count:
			return "ERR Invalid or out of range slot"
		case !own.Has(uint16(slot)):
			return "ERR slot " + string(arg) + " not handled by this node"
		case selected.Has(uint16(slot)):
			return "ERR duplicate slot number"
		}
		selected.Add(uint16(slot))
	}
	return refusal
}

// slotsInScope returns this node's primary slots at the shard port, and otherwise all.
func slotsInScope(c *command.Ctx) *slots.Set {
	t, set := &Topology{Slots: []SlotRange{{End: slots.Count - 1}}}, new(slots.Set)
	if command.AtShardPort(c) {
		t = nodeOf(c).Topology()
	}
	for _, r := range t.Slots {
		for slot := r.Start; r.Primary == t.Self && slot <= r.End; slot++ {
			set.Add(slot)
		}
	}
	return set
}

func hotkeysStop(c *command.Ctx) {
	if scopeOf(c).StopProfile() {
		c.Out.OK()
	} else {
		c.Out.Null()
	}
}

func hotkeysReset(c *command.Ctx) {
	if isProfiling(c) {
		c.Out.Error("ERR hotkey tracking session in progress, stop tracking first")
		return
	}
	scopeOf(c).ResetProfile()
	c.Out.OK()
}

func hotkeysGet(c *command.Ctx) {
	profiles := scopeOf(c).Profiles()
	if len(profiles) == 0 {
		c.Out.Null()
		return
	}
	c.Out.Array(len(profiles))
	for _, p := range profiles {
		writeProfile(c, p)
	}
}

func writeProfile(c *command.Ctx, p *stats.Profile) {
	type field struct {
		shown bool
		name  string
		write func()
	}
	number := func(v float64) func() { return func() { c.Out.Int(int64(math.Round(v))) } }
	ranking := func(keys []stats.KeyLoad, unit float64) func() {
		keys = keys[:min(len(keys), int(p.Count))]
		return func() {
			c.Out.Array(2 * len(keys))
			for _, k := range keys {
				c.Out.Bulk(k.Key)
				c.Out.Int(max(1, int64(k.Load/unit)))
			}
		}
	}
	selected, filtered := p.Slots, p.Slots != nil
	if !filtered {
		selected = slotsInScope(c)
	}
	fields := slices.DeleteFunc([]field{
		{true, "tracking-active", number(float64(command.CountTrue(p.Active)))},
		{true, "sample-ratio", number(float64(p.Sample))},
		{true, "selected-slots", func() { writeSlotRuns(&c.Out, selected) }},
		{filtered && p.Sample > 1, "sampled-commands-selected-slots-us", number(p.Sampled.Nanos / 1e3)},
		{filtered, "all-commands-selected-slots-us", number(p.Selected.Nanos / 1e3)},
		{true, "all-commands-all-slots-us", number(p.All.Nanos / 1e3)},
		{filtered && p.Sample > 1, "net-bytes-sampled-commands-selected-slots", number(p.Sampled.Bytes)},
		{filtered, "net-bytes-all-commands-selected-slots", number(p.Selected.Bytes)},
		{true, "net-bytes-all-commands-all-slots", number(p.All.Bytes)},
		{true, "collection-start-time-unix-ms", number(float64(p.StartMilli))},
		{true, "collection-duration-ms", number(p.Elapsed.Seconds() * 1e3)},
		{p.CPU, "total-cpu-time-user-ms", number(p.CPUUser * 1e3)},
		{p.CPU, "total-cpu-time-sys-ms", number(p.CPUSystem * 1e3)},
		{p.Net, "total-net-bytes", number(p.Sampled.Bytes)},
		{p.CPU, "by-cpu-time-us", ranking(p.ByNanos, 1e3)},
		{p.Net, "by-net-bytes", ranking(p.ByBytes, 1)},
	}, func(f field) bool { return !f.shown })
	c.Out.Map(len(fields))
	for _, f := range fields {
		c.Out.BulkString(f.name)
		f.write()
	}
}

// writeSlotRuns writes each run of consecutive slots as [first, last], or as [slot] if it has only one.
func writeSlotRuns(w *resp.Writer, set *slots.Set) {
	var runs [][]uint16
	for slot := range set.All() {
		if last := len(runs) - 1; slot > 0 && set.Has(slot-1) {
			runs[last] = append(runs[last][:1], slot)
		} else {
			runs = append(runs, []uint16{slot})
		}
	}
	w.Array(len(runs))
	for _, run := range runs {
		w.Array(len(run))
		for _, slot := range run {
			w.Int(int64(slot))
		}
	}
}
