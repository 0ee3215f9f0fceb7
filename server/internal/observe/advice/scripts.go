package advice

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/humanize"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

const (
	// longLock is how long a script must hold all slots, in one run, to get a warning.
	longLock = time.Second
	// minUntaggedRuns is how often a script must have had the same keys. A tag would put all keys with their prefix
	// into one slot, which suits a queue, but not the accounts of a bank.
	minUntaggedRuns = 100
	// maxNamedScripts limits the scripts and prefixes in one piece of advice.
	maxNamedScripts = 3
)

// blockingScripts names the scripts that lock all slots, such as the common one that deletes keys by pattern.
func blockingScripts(c *Cluster) []Advice {
	byName := map[string]stats.BlockingScript{}
	for i := range c.Nodes {
		for _, s := range c.Nodes[i].Scripts.Blocking {
			sum := byName[s.Script]
			s.Runs, s.Total, s.Longest = s.Runs+sum.Runs, s.Total+sum.Total, max(s.Longest, sum.Longest)
			byName[s.Script] = s
		}
	}
	if len(byName) == 0 {
		return nil
	}
	worst := slices.SortedFunc(maps.Values(byName), func(a, b stats.BlockingScript) int {
		return cmp.Or(cmp.Compare(b.Longest, a.Longest), cmp.Compare(a.Script, b.Script))
	})
	a := Advice{
		Severity: Info, Kind: "blocking-script", Title: fmt.Sprintf("Script %s blocks all clients", quoted(worst[0].Script)),
		Action: "Call keyspace-wide commands from the client, not from a script. To delete keys by pattern, use `SCAN` and `UNLINK`.",
	}
	if worst[0].Longest >= longLock {
		a.Severity = Warning
	}
	for _, s := range worst[:min(len(worst), maxNamedScripts)] {
		a.Figures = append(a.Figures, fmt.Sprintf("%s calls %s, which locks all slots until the script ends. Runs: %d. The longest took %s, and all took %s.",
			quoted(s.Script), quoted(s.Command), s.Runs, lockTime(s.Longest), lockTime(s.Total)))
	}
	return []Advice{a}
}

func lockTime(d time.Duration) string { return humanize.Micros(float64(d.Microseconds())) }

// untaggedScripts recommends a hash tag for keys that scripts use together again and again, as those of a job queue.
func untaggedScripts(c *Cluster) []Advice {
	byPrefix := map[string]stats.UntaggedScript{}
	for i := range c.Nodes {
		for _, s := range c.Nodes[i].Scripts.Untagged {
			if sum := byPrefix[s.Prefix]; s.Runs >= minUntaggedRuns {
				s.Runs, s.RoundTrips = s.Runs+sum.Runs, s.RoundTrips+sum.RoundTrips
				byPrefix[s.Prefix] = s
			}
		}
	}
	if len(byPrefix) == 0 || len(c.Nodes) < 2 {
		return nil
	}
	worst := slices.SortedFunc(maps.Values(byPrefix), func(a, b stats.UntaggedScript) int {
		return cmp.Or(cmp.Compare(b.RoundTrips, a.RoundTrips), cmp.Compare(a.Prefix, b.Prefix))
	})
	a := Advice{
		Severity: Info, Kind: "hash-tag", Title: fmt.Sprintf("The keys that begin with %s need a hash tag", quoted(worst[0].Prefix)),
		Action: fmt.Sprintf("Put the prefix or a part of it in braces, as in %s, so that one node runs these scripts alone. "+
			"In BullMQ, do that in the option `prefix` or in the queue's name. This renames the keys, so drain a queue first.", quoted("{"+worst[0].Prefix+"}")),
	}
	for _, s := range worst[:min(len(worst), maxNamedScripts)] {
		a.Figures = append(a.Figures, fmt.Sprintf("%d runs of scripts on %s, such as %s, took %.1f rounds of messages between nodes each.",
			s.Runs, quoted(s.Prefix), quoted(s.Script), float64(s.RoundTrips)/float64(s.Runs)))
	}
	return []Advice{a}
}
