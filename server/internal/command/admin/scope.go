package admin

import (
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Scope is the nodes that CLIENT, SLOWLOG and LATENCY are about: all, or at the shard port and in a script only the one that is asked. It leaves out nodes that do not answer. Its
// methods may wait for seconds, so only rows that are Slow call them.
type Scope interface {
	Clients() []command.ClientInfo // ascending by id
	// KillClients closes the sessions that a filter picks, and answers how many. The one that asks is closed after its reply.
	KillClients(f *KillFilter) int
	UnblockClient(id uint64, asError bool) bool
	// Pause holds commands of clients back for some time, and Unpause ends that. An error is what the client is told, without "-".
	Pause(what command.Pause, d time.Duration) error
	Unpause() error

	SlowSettings() *slowlog.Settings   // of the node that is asked
	SlowLog(count int) []slowlog.Entry // the newest first
	SlowLen() int
	ResetSlowLog()
	// Events are those of the latency monitor, and the addresses of the nodes that have not answered.
	Events() (events []slowlog.Event, missing []string)
	ResetEvents(names []string) int // no name means all; it answers how many there were

	// ConfigSet changes settings. Those of one machine change only on the node that is asked, whatever the scope. The
	// error's text is Redis's, without "-".
	ConfigSet(pairs [][2]string) error

	Stats() stats.Snapshot // the totals: see [stats.Snapshot.Add]
	Usage() *stats.Usage
	ResetStats()
}

// scopeOf is what the command is about.
func scopeOf(c *command.Ctx) Scope { return nodeOf(c).Scope(command.LocalOnly(c)) }
