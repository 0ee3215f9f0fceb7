package stats

import (
	"github.com/ringcache/ringcache/server/internal/command"
)

// Usage holds the command statistics of one or more nodes. It is keyed by name, as indexes vary between versions.
type Usage struct {
	Commands map[string]*CommandUsage // by full command name
	Errors   map[string]uint64        // by error prefix
}

// CommandUsage holds the counters and latency histogram of one command.
type CommandUsage struct {
	CommandCount
	Times Histogram
}

// NewUsage returns an empty Usage.
func NewUsage() *Usage {
	return &Usage{Commands: map[string]*CommandUsage{}, Errors: map[string]uint64{}}
}

// UsageOf builds a Usage from the counts of a [StatsGroup]. times may be nil.
func UsageOf(t *command.Table, counts []CommandCount, times []*Histogram, errors []ErrorCount) *Usage {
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

// Add adds other to u.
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
