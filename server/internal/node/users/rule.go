package users

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/server/internal/command/acl"
)

// This file is the rule for files and stored users, as pure functions. docs/internals/users.md gives the reasons.
//
// An edit is the difference between a line in a node's files and the version that the node has last read. The cluster
// applies each edit once, and changes nothing else. An edit is in doubt if the node has not read the cluster's last
// version of that line, because its files may then be stale. Such an edit waits until all members agree on it. While
// an edit waits, for whatever reason, its node refuses what the edit removes.

// local is what a node knows about its own files. It is immutable.
type local struct {
	files   *files
	read    record
	cluster string // to which read belongs
	author  string // "NODE.PROCESS"
	known   uint64 // version of the users that the node had confirmed before it read its settings
	started uint64 // version of the users when this process first had a quorum
	joining bool   // the node had no cluster when it started
}

// edit is a line that the cluster has yet to apply.
type edit struct {
	name, text string
	inDoubt    bool
	restores   bool   // the line is unchanged on this node, and may grant what a later version has revoked
	vote       string // equal on all nodes that ask for the same change
}

// names returns the lines that the files define or delete. An omitted setting does neither.
func (l local) names(sec *section) (names []string) {
	if l.files.password != "" {
		names = append(names, passwordLine)
	}
	if l.files.omitsUsers(l.read) {
		return names
	}
	return append(names, userNames(l.files.rules, l.read, sec.applied)...)
}

// align returns l with a complete record for the cluster of sec.
func (l local) align(sec *section, cluster string) local {
	if l.cluster != cluster {
		l.cluster, l.read = cluster, record{}
	}
	if !l.read.exists() || sec.version == 0 {
		l.read = l.firstRecord(sec)
	}
	l.read = l.read.clone()
	if rank := slices.Index(sec.digests, l.files.digest) + 1; rank > 0 && rank == len(sec.digests) && !sec.applied.exists() {
		for _, name := range userNames(l.files.rules, l.read) { // a node has loaded this file during an upgrade
			l.read.lines[name] = line{text: l.files.rules[name], revision: uint64(rank)}
		}
	}
	node, _, _ := strings.Cut(l.author, ".")
	for name, applied := range sec.applied.lines {
		// An earlier process of this node may have been killed between the commit and the write of its record.
		if applied.author != l.author && strings.HasPrefix(applied.author, node+".") {
			l.read.lines[name] = line{text: applied.text, revision: applied.revision}
		}
	}
	return l
}

// firstRecord returns the record of a node that is new, or that comes from a version without records.
func (l local) firstRecord(sec *section) record {
	rank := uint64(slices.Index(sec.digests, l.files.digest) + 1)
	isNew := l.joining && sec.applied.exists()
	if sec.version == 0 {
		rank = 1
	} else if isNew {
		rank = 0
	}
	inConfig := l.files.source == fromConfig && (len(l.files.rules) > 0 || sec.applied.inConfig)
	l.read = record{lines: map[string]line{}, inConfig: inConfig}
	for _, name := range l.names(sec) {
		switch text := l.files.text(name); {
		case name != passwordLine && rank > 0 && text == "":
		case name != passwordLine:
			l.read.lines[name] = line{text: text, revision: rank, initial: rank == 0 || sec.version == 0}
		case isNew:
			l.read.lines[name] = line{text: text, initial: true}
		case !wideOpen(sec.rules[acl.DefaultName]): // otherwise requirepass counts as added
			l.read.lines[name] = line{text: text, revision: 1}
		}
	}
	return l.read
}

// edits returns the edits of an aligned node.
func (l local) edits(sec *section) (edits []edit) {
	for _, name := range l.names(sec) {
		text, read, applied := l.files.text(name), l.read.line(name), sec.applied.line(name)
		if sec.applied.exists() && text == applied.text {
			continue
		}
		hasEffect := name != passwordLine || sec.rules[acl.DefaultName] != ""
		startedSince := hasEffect && applied.author != "" && applied.revision < firstRevision+l.started
		edited := read.isEditedTo(text)
		if !edited && !startedSince {
			continue
		}
		vote := fmt.Sprintf("%.16x", sha256.Sum256(fmt.Appendln(nil, name, applied.revision, text)))
		restores := !edited && l.files.mayGrant(name, applied.text)
		edits = append(edits, edit{name, text, hasEffect && !read.is(applied), restores, vote})
	}
	return edits
}

// mayGrant reports whether a line of f may allow something that its version old does not.
func (f *files) mayGrant(name, old string) bool {
	now := f.text(name)
	usesRequirepass := name == passwordLine || name == acl.DefaultName && now == ""
	return usesRequirepass || restrict(f.commands, old, old, now) != now
}

func (l line) isEditedTo(text string) bool { return l.initial || l.text != text }

// is reports whether a node's line is the version that the cluster has applied.
func (l line) is(applied line) bool {
	sameRevision := l.revision == applied.revision || applied.revision < firstRevision
	return !l.initial && l.text == applied.text && sameRevision
}

// adopt completes the cluster's record with the lines that a node has from before there was one.
func (sec *section) adopt(l local) {
	sec.applied = sec.applied.clone()
	for name, read := range l.read.lines {
		wasApplied := !read.initial || sec.version == 0
		if wasApplied && sec.applied.line(name).revision < read.revision && read.revision < firstRevision {
			sec.applied.lines[name] = line{text: read.text, revision: read.revision}
			if name != passwordLine {
				sec.applied.inConfig = l.read.inConfig
			}
		}
	}
}

// apply applies those edits of an aligned node that are not in doubt, or whose votes are agreed.
func (sec *section) apply(l local, agreed map[string]bool) {
	oldFileUnknown := len(sec.digests) > 0 && !sec.applied.hasUsers()
	for _, e := range l.edits(sec) {
		if e.inDoubt && !agreed[e.vote] {
			continue
		}
		old := sec.applied.lines[e.name].text
		sec.setLine(e.name, e.text, l.author)
		applyLine(sec.rules, sec.withoutStalePassword(*l.files), e.name, old, merge)
		if e.name == passwordLine {
			continue
		}
		sec.applied.inConfig = l.files.source == fromConfig
		if oldFileUnknown && e.inDoubt {
			oldFileUnknown = false
			sec.disableUnlisted(l.files)
		}
	}
}

// disableUnlisted turns off the users that f lacks. Version 0.3.0 has not recorded which of them came from a file.
func (sec *section) disableUnlisted(f *files) {
	for name, text := range sec.rules {
		if f.rules[name] == "" && name != acl.DefaultName {
			sec.rules[name] = decode(text + " off").Text()
		}
	}
}

// applyLine changes rules for a line that was old, and is now as in f.
func applyLine(rules ruleSet, f *files, name, old string, combine combiner) {
	now, stored := f.text(name), rules[acl.DefaultName]
	switch {
	case name == passwordLine:
		// A line can give the default user a password that has nothing to do with requirepass.
		followsSetting := f.rules[acl.DefaultName] == "" || slices.Contains(split(stored).passwords, old)
		if stored == "" || !followsSetting {
			return
		}
		name, old, now = acl.DefaultName, stored, withPassword(stored, now)
	case name != acl.DefaultName || now != "":
	case stored == "" || old == "":
		return
	case f.password != "":
		now = withPassword(acl.DefaultUser("").Text(), f.password)
	case needsNoPassword(old):
		return
	default: // Redis would open the default user to everybody
		now = withPassword(old, "")
	}
	if rules[name] = combine(f.commands, rules[name], old, now); rules[name] == "" {
		delete(rules, name)
	}
}

// enforced returns the users that an aligned node goes by: the stored ones, without what its waiting edits remove.
func (l local) enforced(sec *section) ruleSet {
	if sec.version == 0 {
		return l.files.rules
	}
	rules := maps.Clone(sec.rules)
	for _, e := range l.edits(sec) {
		stored, ofDefault := rules[acl.DefaultName], e.name == passwordLine || e.name == acl.DefaultName
		if old := l.read.lines[e.name].text; old != e.text {
			applyLine(rules, l.files, e.name, old, restrict)
		} else if ofDefault && wideOpen(stored) { // a new node must not be open against its own files
			applyLine(rules, l.files, e.name, stored, merge)
		}
	}
	return l.files.withDefault(rules)
}

// settle returns an aligned l after it has accounted for the lines that the cluster has applied. onDisk, unless nil,
// is the present content of the ACL file. The node copies a revision only if it has read the line since.
func (l local) settle(sec *section, onDisk *files) local {
	f := *l.files
	f.rules, l.read = maps.Clone(f.rules), l.read.clone()
	readSinceLoad := onDisk != nil || sec.applied.loaded < firstRevision+l.known
	if readSinceLoad && l.read.loaded != sec.applied.loaded {
		for _, name := range append(userNames(f.rules), userNames(cmp.Or(onDisk, &f).rules)...) {
			l.read.lines[name] = l.read.line(name) // only the users that the files lack get the new revision
		}
		l.read.loaded = sec.applied.loaded
	}
	for _, name := range l.names(sec) {
		applied := sec.applied.line(name)
		editApplied := l.read.lines[name].isEditedTo(f.text(name)) && f.text(name) == applied.text
		readAtStart := f.text(name) == applied.text && applied.revision < firstRevision+l.known
		readNow := onDisk != nil && name != passwordLine && onDisk.text(name) == applied.text
		switch {
		case readAtStart, readNow, editApplied && applied.author == l.author:
			l.read.lines[name] = line{text: applied.text, revision: applied.revision}
		case editApplied: // the files on disk may now be older than this version
			l.read.lines[name] = line{text: applied.text}
		default:
			continue
		}
		if l.read.lines[name] == (line{revision: l.read.loaded}) {
			delete(l.read.lines, name)
		}
		if delete(f.rules, name); name != passwordLine && applied.text != "" {
			f.rules[name], l.read.inConfig = applied.text, f.source == fromConfig
		}
	}
	l.files = &f
	return l
}

// ballot is a member's answer to the question which edits it has.
type ballot struct {
	answered, down bool
	votes          map[string]bool // false if the edit restores a line
}

// allRunningAnswered reports whether all members have answered, except for a minority that is down.
func allRunningAnswered(ballots []ballot) bool {
	silent := slices.DeleteFunc(slices.Clone(ballots), func(b ballot) bool { return b.answered })
	return 2*len(silent) < len(ballots) && !slices.ContainsFunc(silent, func(b ballot) bool { return !b.down })
}

// tally returns the votes that all members share, because one that is down may have the only current files. That
// member may also have been removed, so unchanged files alone restore no access.
func tally(edits []edit, ballots []ballot) map[string]bool {
	agreed := map[string]bool{}
	for _, e := range edits {
		unanimous, requested := true, false
		for _, b := range ballots {
			requests, shares := b.votes[e.vote]
			unanimous, requested = unanimous && shares, requested || requests
		}
		agreed[e.vote] = unanimous && requested
	}
	return agreed
}
