package stats

import (
	"github.com/ringcache/ringcache/server/internal/command"
)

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
func UsageOf(t *command.Table, counts []CommandCount, times []*Times, errors []ErrorCount) *Usage {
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
