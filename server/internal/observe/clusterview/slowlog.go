package clusterview

import (
	"cmp"
	"context"
	"slices"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
)

const (
	topicEvents      = "latency"
	topicEventsReset = "latency-reset"
)

// logTopics gives each command log its own topics, so that an older node cannot mistake one for its slow log.
var logTopics = [slowlog.Kinds]struct{ page, count, reset string }{
	slowlog.Slow:         {"slowlog", "slowlog-len", "slowlog-reset"},
	slowlog.LargeRequest: {"large-request", "large-request-len", "large-request-reset"},
	slowlog.LargeReply:   {"large-reply", "large-reply-len", "large-reply-reset"},
}

// pageEntries is the number of slow log entries per RPC reply. An entry takes up to about 11 KB of JSON.
const pageEntries = 256

// slowPage requests up to Count entries with IDs below Before.
type slowPage struct {
	Before uint64
	Count  int
}

func (col *Collector) handleSlow() {
	log := col.opt.Slow
	for kind := range slowlog.Kinds {
		handleQuery(col, logTopics[kind].page, func(p slowPage) []slowlog.Entry { return log.Before(kind, p.Before, min(p.Count, pageEntries)) })
		handleQuery(col, logTopics[kind].count, func(none) int { return log.Len(kind) })
		handleMutation(col, logTopics[kind].reset, func(none) none { log.Reset(kind); return none{} })
	}
	handleQuery(col, topicEvents, func(none) []slowlog.Event { return log.Events.List() })
	handleMutation(col, topicEventsReset, log.Events.Reset)
}

// SlowSettings returns this node's slow log settings.
func (s scope) SlowSettings() *slowlog.Settings { return s.opt.Slow.Settings() }

// CommandLog returns up to count entries from the nodes in s, newest first.
func (s scope) CommandLog(kind slowlog.Kind, count int) []slowlog.Entry {
	entries, _ := s.commandLog(s.opt.Context, kind, count)
	return entries
}

// commandLog returns the newest entries of all nodes. The maximum length limits the merged list as well as each node's.
func (s scope) commandLog(ctx context.Context, kind slowlog.Kind, count int) (entries []slowlog.Entry, missing []rpc.MissingNode) {
	count = min(count, s.SlowSettings().MaxLen[kind])
	all := fanOut(s, func(m rpc.Member) ([]slowlog.Entry, error) { return s.logOf(ctx, m, kind, count) })
	for _, res := range all {
		entries = append(entries, res.Value...)
	}
	slices.SortStableFunc(entries, func(a, b slowlog.Entry) int { return cmp.Compare(b.UnixMicros, a.UnixMicros) })
	return entries[:min(len(entries), count)], rpc.Missing(all)
}

func (s scope) logOf(ctx context.Context, m rpc.Member, kind slowlog.Kind, count int) (all []slowlog.Entry, err error) {
	for before := uint64(slowlog.Newest); ; before = all[len(all)-1].ID {
		page, err := rpc.Ask[[]slowlog.Entry](ctx, s.opt.RPC, m, logTopics[kind].page, slowPage{before, count - len(all)})
		for i := range page {
			page[i].Node = m.Addr
		}
		if all = append(all, page...); err != nil || len(page) < pageEntries || len(all) >= count {
			return all, err
		}
	}
}

// CommandLogLen returns the number of entries on the nodes in s, capped at the log's maximum length.
func (s scope) CommandLogLen(kind slowlog.Kind) (n int) {
	for _, res := range queryAll[int](s, logTopics[kind].count, none{}) {
		n += res.Value
	}
	return min(n, s.SlowSettings().MaxLen[kind])
}

// ResetCommandLog clears one log of every node in s.
func (s scope) ResetCommandLog(kind slowlog.Kind) { mutateAll[none](s, logTopics[kind].reset, none{}) }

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
