package clusterview

import (
	"cmp"
	"context"
	"slices"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
)

const (
	topicSlow        = "slowlog"
	topicSlowLen     = "slowlog-len"
	topicSlowReset   = "slowlog-reset"
	topicEvents      = "latency"
	topicEventsReset = "latency-reset"
)

// pageEntries is the number of slow log entries per RPC reply. An entry takes up to about 11 KB of JSON.
const pageEntries = 256

// slowPage requests up to Count entries with IDs below Before.
type slowPage struct {
	Before uint64
	Count  int
}

func (col *Collector) handleSlow() {
	log := col.opt.Slow
	handleQuery(col, topicSlow, func(p slowPage) []slowlog.Entry { return log.Before(p.Before, min(p.Count, pageEntries)) })
	handleQuery(col, topicSlowLen, func(none) int { return log.Len() })
	handleMutation(col, topicSlowReset, func(none) none { log.Reset(); return none{} })
	handleQuery(col, topicEvents, func(none) []slowlog.Event { return log.Events.List() })
	handleMutation(col, topicEventsReset, log.Events.Reset)
}

// SlowSettings returns this node's slow log settings.
func (s scope) SlowSettings() *slowlog.Settings { return s.opt.Slow.Settings() }

// SlowLog returns up to count entries from the nodes in s, newest first.
func (s scope) SlowLog(count int) []slowlog.Entry {
	entries, _ := s.slowLog(s.opt.Context, count)
	return entries
}

// slowLog returns the newest entries of all nodes. slowlog-max-len limits the merged list as well as each node's.
func (s scope) slowLog(ctx context.Context, count int) (entries []slowlog.Entry, missing []rpc.MissingNode) {
	count = min(count, s.SlowSettings().MaxLen)
	all := fanOut(s, func(m rpc.Member) ([]slowlog.Entry, error) { return s.slowOf(ctx, m, count) })
	for _, res := range all {
		entries = append(entries, res.Value...)
	}
	slices.SortStableFunc(entries, func(a, b slowlog.Entry) int { return cmp.Compare(b.UnixMicros, a.UnixMicros) })
	return entries[:min(len(entries), count)], rpc.Missing(all)
}

func (s scope) slowOf(ctx context.Context, m rpc.Member, count int) (all []slowlog.Entry, err error) {
	for before := uint64(slowlog.Newest); ; before = all[len(all)-1].ID {
		page, err := rpc.Ask[[]slowlog.Entry](ctx, s.opt.RPC, m, topicSlow, slowPage{before, count - len(all)})
		for i := range page {
			page[i].Node = m.Addr
		}
		if all = append(all, page...); err != nil || len(page) < pageEntries || len(all) >= count {
			return all, err
		}
	}
}

// SlowLen returns the number of slow log entries on the nodes in s, capped at slowlog-max-len.
func (s scope) SlowLen() (n int) {
	for _, res := range queryAll[int](s, topicSlowLen, none{}) {
		n += res.Value
	}
	return min(n, s.SlowSettings().MaxLen)
}

// ResetSlowLog clears the slow log of every node in s.
func (s scope) ResetSlowLog() { mutateAll[none](s, topicSlowReset, none{}) }

// Events returns the merged latency events of the nodes in s, and the addresses of the nodes that did not reply.
func (s scope) Events() (events []slowlog.Event, missing []string) {
	var all slowlog.Events
	for _, res := range queryAll[[]slowlog.Event](s, topicEvents, none{}) {
		if res.Err != nil {
			missing = append(missing, res.Addr)
		}
		for _, e := range res.Value {
			all.Merge(e)
		}
	}
	return all.List(), missing
}

// ResetEvents deletes the named latency events (all if names is empty), and returns how many distinct ones existed.
func (s scope) ResetEvents(names []string) int {
	removed := map[string]bool{}
	for _, res := range mutateAll[[]string](s, topicEventsReset, names) {
		for _, name := range res.Value {
			removed[name] = true
		}
	}
	return len(removed)
}
