package admin

import (
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Scope is the set of nodes that commands such as SLOWLOG act on: all nodes, or only the local one on the shard port
// and in scripts. Unresponsive nodes are skipped. Methods may block for seconds, so only Slow rows may call them.
// Errors are client replies without the leading "-".
type Scope interface {
	Clients() []command.ClientInfo // sorted by ID
	// KillClients closes the matching sessions and returns their number. The caller's own gets its reply first.
	KillClients(f *ClientFilter) int
	UnblockClient(id uint64, asError bool) bool
	Pause(what command.Pause, d time.Duration) error
	Unpause() error

	SlowSettings() *slowlog.Settings                         // returns the local node's settings, whatever the scope
	CommandLog(kind slowlog.Kind, count int) []slowlog.Entry // the newest first
	CommandLogLen(kind slowlog.Kind) int
	ResetCommandLog(kind slowlog.Kind)
	// Events returns the latency monitor's events, and the addresses of the nodes that did not respond.
	Events() (events []slowlog.Event, missing []string)
	ResetEvents(names []string) int // resets all if names is empty; returns the number reset

	StartProfile(opt stats.ProfileOptions) bool // false if a HOTKEYS session is active
	StopProfile() bool                          // false if none is
	ResetProfile()
	Profiles() []*stats.Profile // one for each session, the newest first

	// ConfigSet changes settings. Per-machine settings change only on the local node, whatever the scope.
	ConfigSet(pairs [][2]string) error

	Persistence() stats.Persistence // merges the nodes' journals: see [stats.Persistence.Add]
	// Snapshot has the journals compacted. With SnapshotSave it waits for that, however long it takes. It fails if a
	// node that is not down does not respond.
	Snapshot(kind SnapshotKind) error

	Stats() stats.Snapshot // returns the sum over the nodes: see [stats.Snapshot.Add]
	Usage() *stats.Usage
	ResetStats()
}

func scopeOf(c *command.Ctx) Scope { return nodeOf(c).Scope(command.LocalOnly(c)) }
