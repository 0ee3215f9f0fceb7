package admin

import (
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// fakeScope is a cluster of one fakeNode with an empty slow log.
type fakeScope struct{ *fakeNode }

func (n *fakeNode) Scope(bool) Scope { n.mayWait(); n.scoped = true; return fakeScope{n} }

func (s fakeScope) KillClients(f *ClientFilter) int              { return s.fakeNode.KillClients(f.Matches, f.Self) }
func (s fakeScope) Pause(command.Pause, time.Duration) error     { return nil }
func (s fakeScope) Unpause() error                               { return nil }
func (s fakeScope) SlowSettings() *slowlog.Settings              { return new(slowlog.Defaults()) }
func (s fakeScope) CommandLog(slowlog.Kind, int) []slowlog.Entry { return nil }
func (s fakeScope) CommandLogLen(slowlog.Kind) int               { return 0 }
func (s fakeScope) ResetCommandLog(slowlog.Kind)                 {}
func (s fakeScope) Events() ([]slowlog.Event, []string)          { return nil, nil }
func (s fakeScope) ResetEvents([]string) int                     { return 0 }
func (s fakeScope) ResetStats()                                  { s.ConfigResetStat() }
func (s fakeScope) StartProfile(stats.ProfileOptions) bool       { return true }
func (s fakeScope) StopProfile() bool                            { return false }
func (s fakeScope) ResetProfile()                                {}
func (s fakeScope) Profiles() []*stats.Profile                   { return nil }
func (s fakeScope) Persistence() stats.Persistence               { return s.stats.Persistence }
func (s fakeScope) Snapshot(SnapshotKind) error                  { return nil }
func (s fakeScope) Usage() *stats.Usage {
	return stats.UsageOf(testTable, s.stats.PerCommand, nil, s.stats.PerError)
}
