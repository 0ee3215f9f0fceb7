package users

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/ring"
)

const (
	// passwordLine names the line that stands for requirepass, and whose text is a hash rule. No user has this name.
	passwordLine = ""
	// firstRevision is the lowest revision of a change. Lower ones rank the files from before the cluster had a record.
	firstRevision = 1000
	// maxDeletedLines is how many deleted lines a record keeps, in order to recognize stale files.
	maxDeletedLines = ring.MaxUsers
)

// line is one version of what files say about a user.
type line struct {
	text     string // canonical rules, or "" if the files lack the user
	revision uint64 // distinguishes a reverted line from one that has never changed

	// Only in the cluster's record:
	author string // "NODE.PROCESS" that has read this version from its files

	// Only in a node's record:
	initial bool // the node has no earlier version, so this one may be newer or older than the cluster's
}

// record holds the lines that the cluster has last applied, or that a node has last read and accounted for.
type record struct {
	lines    map[string]line // nil if there is no record
	inConfig bool            // the lines are from the config file
	loaded   uint64          // revision of the last ACL LOAD, and so of all users that lines lacks
}

func (r record) line(name string) line {
	if l, ok := r.lines[name]; ok || name == passwordLine {
		return l
	}
	return line{revision: r.loaded}
}

func (r record) exists() bool { return r.lines != nil }

func (r record) equal(o record) bool {
	return r.exists() == o.exists() && r.inConfig == o.inConfig && r.loaded == o.loaded && maps.Equal(r.lines, o.lines)
}

// clone returns a record that exists.
func (r record) clone() record {
	c := record{map[string]line{}, r.inConfig, r.loaded}
	maps.Copy(c.lines, r.lines)
	return c
}

func (r record) hasUsers() bool {
	for name := range r.lines {
		if name != passwordLine {
			return true
		}
	}
	return false
}

// prune drops the oldest deleted lines beyond maxDeletedLines.
func (r record) prune() {
	deleted := slices.DeleteFunc(slices.Sorted(maps.Keys(r.lines)), func(n string) bool { return r.lines[n].text != "" })
	slices.SortStableFunc(deleted, func(a, b string) int { return cmp.Compare(r.lines[b].revision, r.lines[a].revision) })
	for _, name := range deleted[min(len(deleted), maxDeletedLines):] {
		delete(r.lines, name)
	}
}

// sameAsStored replaces a text that equals the stored user's, so that the record takes little of the catalogue.
const sameAsStored = "="

func (r record) encode(stored ruleSet) string {
	var b strings.Builder
	fmt.Fprintln(&b, r.inConfig, r.loaded)
	for _, name := range slices.Sorted(maps.Keys(r.lines)) {
		l := r.lines[name]
		if l.text != "" && l.text == stored[name] {
			l.text = sameAsStored
		}
		fmt.Fprintln(&b, name, l.revision, l.author, l.initial, l.text)
	}
	return b.String()
}

func decodeRecord(text string, stored ruleSet) (record, error) {
	head, rows, _ := strings.Cut(text, "\n")
	r := record{lines: map[string]line{}}
	if _, err := fmt.Sscan(head, &r.inConfig, &r.loaded); err != nil {
		return record{}, errDamaged
	}
	for row := range strings.Lines(rows) {
		f := strings.SplitN(strings.TrimSuffix(row, "\n"), " ", 5)
		if len(f) != 5 {
			return record{}, errDamaged
		}
		revision, err := strconv.ParseUint(f[1], 10, 64)
		if err != nil {
			return record{}, errDamaged
		}
		if f[4] == sameAsStored {
			f[4] = stored[f[0]]
		}
		r.lines[f[0]] = line{revision: revision, author: f[2], initial: f[3] == "true", text: f[4]}
	}
	return r, nil
}
