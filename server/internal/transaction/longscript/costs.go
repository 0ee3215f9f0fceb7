package longscript

import (
	"bytes"
	"crypto/sha1" //nolint:gosec // Redis names scripts by SHA-1
	"encoding/hex"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// This file remembers the scripts that cost far more here than on one Redis server, so that `cachectl advise` can name
// them.

const (
	// A script is remembered until it has not been costly for this long.
	costMemory = 15 * time.Minute
	// maxCostly limits each list of scripts. A new entry replaces the one with the lowest cost.
	maxCostly = 32
	// maxCostText limits the bytes of a function's name, and of a key.
	maxCostText = 128

	// A run counts as untagged from this many declared slots and round trips. A transfer has only two keys.
	minUntaggedSlots, minUntaggedTrips = 3, 3
)

// runCost is what an attempt has cost so far.
type runCost struct {
	roundTrips int // the driver counts them

	// The script sets these at its first keyspace-wide command.
	command  string
	lockedAt time.Time
}

// costEntry sums up the costly runs of a script.
type costEntry struct {
	script   string
	subject  string // the keyspace-wide command, or the first key
	prefix   string // of the keys
	runs     int
	total    int64 // nanoseconds or round trips
	greatest int64
	last     time.Time
}

// costList has at most maxCostly entries.
type costList []costEntry

// add counts one run, whose cost is run.total.
func (l *costList) add(run costEntry) {
	i := slices.IndexFunc(*l, func(e costEntry) bool { return e.script == run.script && e.subject == run.subject })
	if i < 0 || (*l)[i].expired(run.last) {
		i = l.insert(costEntry{script: run.script, subject: run.subject, prefix: run.prefix}, run.last)
	}
	e := &(*l)[i]
	e.runs, e.total, e.greatest, e.last = e.runs+1, e.total+run.total, max(e.greatest, run.total), run.last
}

// insert adds an entry, and returns its index.
func (l *costList) insert(e costEntry, now time.Time) int {
	if l.expire(now); len(*l) < maxCostly {
		*l = append(*l, e)
		return len(*l) - 1
	}
	cheapest := 0
	for i := range *l {
		if (*l)[i].total < (*l)[cheapest].total {
			cheapest = i
		}
	}
	(*l)[cheapest] = e
	return cheapest
}

func (e *costEntry) expired(now time.Time) bool { return now.Sub(e.last) > costMemory }

func (l *costList) expire(now time.Time) {
	*l = slices.DeleteFunc(*l, func(e costEntry) bool { return e.expired(now) })
}

type costs struct {
	sync.Mutex
	blocking, untagged costList
}

// Costs returns the scripts that this node has recently coordinated at a high cost.
func (r *Runner) Costs() (all stats.ScriptCosts) {
	c := &r.costs
	c.Lock()
	defer c.Unlock()
	c.blocking.expire(time.Now())
	c.untagged.expire(time.Now())
	for _, e := range c.blocking {
		all.Blocking = append(all.Blocking, stats.BlockingScript{
			Script: e.script, Command: e.subject, Runs: e.runs, Total: time.Duration(e.total), Longest: time.Duration(e.greatest),
		})
	}
	for _, e := range c.untagged {
		all.Untagged = append(all.Untagged, stats.UntaggedScript{Script: e.script, Prefix: e.prefix, Runs: e.runs, RoundTrips: int(e.total)})
	}
	return all
}

// recordCost remembers a finished attempt if it was costly. The caller must hold the mutex.
func (a *attempt) recordCost() {
	if !a.done { // the script may still change a.cost
		return
	}
	cost, c := a.cost, &a.w.runner.costs
	a.cost = runCost{}
	var list *costList
	var run costEntry
	switch {
	case cost.command != "":
		list, run = &c.blocking, costEntry{subject: cost.command, total: int64(time.Since(cost.lockedAt))}
	case cost.roundTrips >= minUntaggedTrips && len(a.w.slots) >= minUntaggedSlots && !a.w.exec:
		first, prefix := untaggedPrefix(a.w.declaredKeys())
		if prefix == "" {
			return
		}
		list, run = &c.untagged, costEntry{subject: first, prefix: prefix, total: int64(cost.roundTrips)}
	default:
		return
	}
	run.script, run.last = a.w.scriptName(), time.Now()
	c.Lock()
	defer c.Unlock()
	list.add(run)
}

// declaredKeys returns the keys of a request that calls one script.
func (w *Work) declaredKeys() [][]byte {
	args := w.list[0].Args
	pos, err := w.row.KeyPositions(args, nil)
	if err != nil || len(pos) == 0 {
		return nil
	}
	return args[pos[0] : pos[0]+len(pos)]
}

// untaggedPrefix returns the first key, and what all keys have in common before a colon. The prefix is "" if there is
// none, or a key has a hash tag. Empty keys do not count, because job queues pass them for unused ones.
func untaggedPrefix(keys [][]byte) (first, prefix string) {
	var common []byte
	for _, key := range keys {
		switch {
		case bytes.IndexByte(key, '{') >= 0:
			return "", ""
		case len(key) == 0:
		case first == "":
			common = key[:min(len(key), maxCostText)]
			first = string(common)
		default:
			n := 0
			for n < min(len(common), len(key)) && common[n] == key[n] {
				n++
			}
			common = common[:n]
		}
	}
	return first, first[:max(0, bytes.LastIndexByte(common, ':'))]
}

// scriptName returns the digest of the request's first script, or the name of its function.
func (w *Work) scriptName() string {
	function, args := w.firstScript()
	switch {
	case w.script != nil:
		return w.script.SHA
	case len(args) < 2:
		return ""
	case function:
		return string(args[1][:min(len(args[1]), maxCostText)])
	case len(args[0]) >= len("evalsha") && bytes.EqualFold(args[0][:len("evalsha")], []byte("evalsha")):
		return strings.ToLower(string(args[1][:min(len(args[1]), 2*sha1.Size)]))
	}
	sum := sha1.Sum(args[1]) //nolint:gosec // see the import
	return hex.EncodeToString(sum[:])
}
