package clusterview

import (
	"cmp"
	"context"
	"slices"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

const (
	topicProfile      = "profile"
	topicProfileStart = "profile-start"
	topicProfileStop  = "profile-stop"
	topicProfileReset = "profile-reset"
)

func (col *Collector) handleHotKeys() {
	p := col.opt.Profiler
	handleQuery(col, topicProfile, func(none) *stats.Profile { return p.Result() })
	handleMutation(col, topicProfileStart, p.Start)
	handleMutation(col, topicProfileStop, func(none) bool { return p.Stop() })
	handleMutation(col, topicProfileReset, func(none) none { p.Reset(); return none{} })
	context.AfterFunc(col.opt.Context, func() { p.Stop() }) // releases the timer of DURATION
}

// StartProfile starts a HOTKEYS session on the nodes in s. Of concurrent calls only one succeeds, because all ask the
// same node first.
func (s scope) StartProfile(opt stats.ProfileOptions) bool {
	start := mutation[stats.ProfileOptions]{opt.ID, opt}
	byID := func(a, b rpc.Member) int { return cmp.Compare(a.ID, b.ID) }
	for _, m := range slices.SortedFunc(slices.Values(s.members()), byID) {
		if started, err := rpc.Ask[bool](s.opt.Context, s.opt.RPC, m, topicProfileStart, start); started {
			break
		} else if err == nil {
			return false
		}
	}
	queryAll[bool](s, topicProfileStart, start)
	return true
}

// StopProfile stops tracking on the nodes in s, and reports whether any of them was tracking.
func (s scope) StopProfile() bool {
	return slices.ContainsFunc(mutateAll[bool](s, topicProfileStop, none{}), func(res rpc.Result[bool]) bool { return res.Value })
}

// ResetProfile discards the results of stopped sessions on the nodes in s.
func (s scope) ResetProfile() { mutateAll[none](s, topicProfileReset, none{}) }

// Profiles returns one merged profile for each session that the nodes in s have, newest first.
func (s scope) Profiles() (all []*stats.Profile) {
	for _, res := range queryAll[*stats.Profile](s, topicProfile, none{}) {
		if res.Value == nil {
			continue
		}
		if i := slices.IndexFunc(all, func(p *stats.Profile) bool { return p.ID == res.Value.ID }); i >= 0 {
			all[i].Add(res.Value)
		} else {
			all = append(all, res.Value)
		}
	}
	slices.SortFunc(all, func(a, b *stats.Profile) int {
		return cmp.Or(cmp.Compare(b.StartMilli, a.StartMilli), cmp.Compare(a.ID, b.ID))
	})
	return all
}
