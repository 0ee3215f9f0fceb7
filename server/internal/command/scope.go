package command

import (
	"time"

	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
)

// Scope is the nodes that CLIENT, SLOWLOG and LATENCY are about: all, or at the shard port and in a script only the one that is asked. It leaves out nodes that do not answer. Its
// methods may wait for seconds, so only rows that are Slow call them.
type Scope interface {
	Clients() []ClientInfo // ascending by id
	// KillClients closes the sessions that a filter picks, and answers how many. The one that asks is closed after its reply.
	KillClients(f *KillFilter) int
	UnblockClient(id uint64, asError bool) bool
	// Pause holds commands of clients back for some time, and Unpause ends that. An error is what the client is told, without "-".
	Pause(what Pause, d time.Duration) error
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

	Stats() Stats // the totals: see [Stats.Add]
	Usage() *Usage
	ResetStats()
}

// scopeOf is what the command is about. A script keeps its slots while it runs, so it must not wait for a node that hangs.
func scopeOf(c *Ctx) Scope { return c.Node.Scope(c.inScript || atShardPort(c)) }

// atShardPort reports whether the client addresses this node alone, as it would a node of a Redis Cluster.
func atShardPort(c *Ctx) bool { return c.Conn != nil && c.Conn.Info().Shard }

// Usage is how commands have been used, on one node or on several. It goes by names, because the rows of two versions have different numbers.
type Usage struct {
	Commands map[string]*CommandUsage // by [Row.FullName]
	Errors   map[string]uint64        // by the first word
}

// CommandUsage is how one command has been used.
type CommandUsage struct {
	CommandCount
	Times Times
}

// NewUsage returns a Usage of nothing.
func NewUsage() *Usage {
	return &Usage{Commands: map[string]*CommandUsage{}, Errors: map[string]uint64{}}
}

// UsageOf is the usage of one node, from what a [StatsGroup] has counted. times may be nil.
func UsageOf(t *Table, counts []CommandCount, times []*Times, errors []ErrorCount) *Usage {
	u := NewUsage()
	for i, n := range counts {
		if n.Calls == 0 && n.Rejected == 0 {
			continue
		}
		one := &CommandUsage{CommandCount: n}
		if times != nil && times[i] != nil {
			one.Times = *times[i]
		}
		u.Commands[t.At(i).FullName()] = one
	}
	for _, e := range errors {
		u.Errors[e.Prefix] += e.Count
	}
	return u
}

// Add counts the usage of another node as well.
func (u *Usage) Add(other *Usage) {
	for name, more := range other.Commands {
		if more == nil {
			continue
		}
		sum := u.Commands[name]
		if sum == nil {
			sum = new(CommandUsage)
			u.Commands[name] = sum
		}
		sum.Add(&more.CommandCount)
		sum.Times.Add(&more.Times)
	}
	for prefix, n := range other.Errors {
		u.Errors[prefix] += n
	}
}
