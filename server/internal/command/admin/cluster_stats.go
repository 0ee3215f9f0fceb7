package admin

import (
	"cmp"
	"math"
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Error replies and limits of CLUSTER SLOT-STATS (worded as in Redis) and CLUSTER HOTKEYS (ringcache only).
const (
	errSlotRange     = "ERR Invalid or out of range slot"
	errSlotMetric    = "ERR Unrecognized sort metric for ORDERBY."
	errSlotLimit     = "ERR Limit has to lie in between 1 and 16384 (maximum number of slots)."
	errSlotFilters   = "ERR Multiple filters of the same type are disallowed."
	errHotKeysCount  = "ERR COUNT must be between 1 and 1024"
	maxHotKeys       = 1024
	defaultHotKeys   = 20
	rateSteps        = 8 // rates are rounded to eighths, which are exact in a double
	hotKeyFields     = 6
	slotRangeArity   = 5
	slotOrderMinimum = 4
)

type slotMetric struct {
	name string
	of   func(*stats.SlotStat) float64
	rate bool
}

// slotMetrics lists the metrics of SLOT-STATS, in reply order.
var slotMetrics = []slotMetric{
	{"key-count", func(s *stats.SlotStat) float64 { return float64(s.Keys) }, false},
	{"memory-bytes", func(s *stats.SlotStat) float64 { return float64(s.Bytes) }, false},
	{"cpu-usec", func(s *stats.SlotStat) float64 { return float64(s.CPUMicros) }, false},
	{"network-bytes-in", func(s *stats.SlotStat) float64 { return float64(s.NetIn) }, false},
	{"network-bytes-out", func(s *stats.SlotStat) float64 { return float64(s.NetOut) }, false},
	{"ops", func(s *stats.SlotStat) float64 { return float64(s.Ops) }, false},
	{"ops-per-sec", func(s *stats.SlotStat) float64 { return s.OpsPerSec }, true},
}

// slotStatsRow is CLUSTER SLOT-STATS: https://redis.io/commands/cluster-slot-stats
func slotStatsRow() *command.Row {
	return &command.Row{
		Name: "slot-stats", Arity: -4, Flags: command.Loading | command.Stale | command.Slow, Since: "8.2.0",
		Complexity: "O(N) for N slots, or O(N*log(N)) with `ORDERBY`",
		Tips:       []string{"nondeterministic_output", "request_policy:all_shards"},
		Summary:    "Returns the key count and load of each slot.",
		Params: []command.Param{command.OneOf(
			"filter",
			command.BlockParam("slotsrange", command.IntParam("start-slot"), command.IntParam("end-slot")).WithToken("SLOTSRANGE"),
			command.BlockParam("orderby", command.StrParam("metric"), command.IntParam("limit").WithToken("LIMIT").Opt(),
				command.OneOf("order", command.TokenParam("asc", "ASC"), command.TokenParam("desc", "DESC")).Opt()).WithToken("ORDERBY"),
		)},
		Note: "Covers this node's primary slots; `cachectl slots --by` queries all nodes. ringcache adds the metrics `ops` " +
			"(total commands) and `ops-per-sec` (recent rate).",
		Fn: clusterSlotStats,
	}
}

func hotKeysRow() *command.Row {
	return &command.Row{
		Name: "hotkeys", Arity: -2, Flags: command.Admin | command.NoScript | command.Stale | command.Slow | command.Management | command.Extension,
		Authorization: command.Authorization{RevealsKeys: command.EveryCall},
		Since:         "0.1.0",
		Complexity:    "O(N*log(N)) for N sampled keys, typically a few hundred",
		Tips:          []string{"nondeterministic_output"}, Summary: "Lists the most frequently accessed keys on this node.",
		Params: []command.Param{command.IntParam("count").WithToken("COUNT").Opt()},
		Note: "`cachectl hotkeys` covers all nodes. Rates are sampled over about the last 10 s, and lie between `ops-per-sec` " +
			"and `ops-per-sec` + `error`. Key names are truncated to 128 bytes; `length` is the full length.",
		Fn: clusterHotKeys,
	}
}

func clusterSlotStats(c *command.Ctx) {
	switch by := c.Args[2]; {
	case len(c.Args) == slotRangeArity && is(by, "slotsrange"):
		slotStatsRange(c)
	case len(c.Args) >= slotOrderMinimum && is(by, "orderby"):
		slotStatsBy(c)
	default:
		wrongSubcommand(c, "CLUSTER")
	}
}

// primarySlots returns the slots in [first, last] whose primary is this node.
func (t *Topology) primarySlots(first, last int) (own []int) {
	for i := range t.Slots {
		r := &t.Slots[i]
		if r.Primary != t.Self {
			continue
		}
		for slot := max(first, int(r.Start)); slot <= min(last, int(r.End)); slot++ {
			own = append(own, slot)
		}
	}
	return own
}

func slotStatsRange(c *command.Ctx) {
	var bounds [2]int
	for i := range bounds {
		n, ok := store.ParseInt(c.Args[3+i])
		if !ok || n < 0 || n >= store.Slots {
			c.Out.Error(errSlotRange)
			return
		}
		bounds[i] = int(n)
	}
	if bounds[0] > bounds[1] {
		c.Out.Error("ERR Start slot number " + strconv.Itoa(bounds[0]) + " is greater than end slot number " + strconv.Itoa(bounds[1]))
		return
	}
	replySlotStats(c, nodeOf(c).SlotStats(), nodeOf(c).Topology().primarySlots(bounds[0], bounds[1]))
}

func slotStatsBy(c *command.Ctx) {
	metric := slices.IndexFunc(slotMetrics, func(m slotMetric) bool { return is(c.Args[3], m.name) })
	if metric < 0 {
		c.Out.Error(errSlotMetric)
		return
	}
	limit, ascending, ok := slotOrder(c)
	if !ok {
		return
	}
	stats, slots, of := nodeOf(c).SlotStats(), nodeOf(c).Topology().primarySlots(0, store.Slots-1), slotMetrics[metric].of
	slices.SortFunc(slots, func(a, b int) int {
		order := cmp.Compare(of(&stats[b]), of(&stats[a]))
		if ascending {
			order = -order
		}
		return cmp.Or(order, a-b)
	})
	replySlotStats(c, stats, slots[:min(limit, len(slots))])
}

// slotOrder parses the options after ORDERBY metric. ok is false if it has written an error reply.
func slotOrder(c *command.Ctx) (limit int, ascending, ok bool) {
	limit = store.Slots
	limits, orders := 0, 0
	for i := slotOrderMinimum; i < len(c.Args); i++ {
		switch arg := c.Args[i]; {
		case is(arg, "limit") && i+1 < len(c.Args):
			i++
			n, ok := store.ParseInt(c.Args[i])
			if !ok || n < 1 || n > store.Slots {
				c.Out.Error(errSlotLimit)
				return 0, false, false
			}
			limit = int(n)
			limits++
		case is(arg, "asc"), is(arg, "desc"):
			ascending = is(arg, "asc")
			orders++
		default:
			c.Out.Error(resp.ErrSyntax)
			return 0, false, false
		}
		if limits > 1 || orders > 1 {
			c.Out.Error(errSlotFilters)
			return 0, false, false
		}
	}
	return limit, ascending, true
}

func replySlotStats(c *command.Ctx, stats []stats.SlotStat, slots []int) {
	c.Out.Array(len(slots))
	for _, slot := range slots {
		c.Out.Array(2)
		c.Out.Int(int64(slot))
		c.Out.Map(len(slotMetrics))
		for i := range slotMetrics {
			m := &slotMetrics[i]
			c.Out.BulkString(m.name)
			if v := m.of(&stats[slot]); m.rate {
				writeRate(c, v)
			} else {
				c.Out.Int(int64(v))
			}
		}
	}
}

func writeRate(c *command.Ctx, v float64) { c.Out.Double(math.Round(v*rateSteps) / rateSteps) }

func clusterHotKeys(c *command.Ctx) {
	count := int64(defaultHotKeys)
	if len(c.Args) > 2 {
		if len(c.Args) != 4 || !is(c.Args[2], "count") {
			c.Out.Error(resp.ErrSyntax)
			return
		}
		var ok bool
		if count, ok = store.ParseInt(c.Args[3]); !ok || count < 1 || count > maxHotKeys {
			c.Out.Error(errHotKeysCount)
			return
		}
	}
	keys := nodeOf(c).HotKeys(int(count))
	c.Out.Array(len(keys))
	for i := range keys {
		k := &keys[i]
		c.Out.Map(hotKeyFields)
		c.Out.BulkString("key")
		c.Out.Bulk(k.Key)
		c.Out.BulkString("length")
		c.Out.Int(int64(k.Length))
		c.Out.BulkString("slot")
		c.Out.Int(int64(k.Slot))
		c.Out.BulkString("db")
		c.Out.Int(int64(k.DB))
		c.Out.BulkString("ops-per-sec")
		writeRate(c, k.OpsPerSec)
		c.Out.BulkString("error")
		writeRate(c, k.Error)
	}
}
