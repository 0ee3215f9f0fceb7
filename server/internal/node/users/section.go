package users

import (
	"encoding/base64"
	"maps"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/ring"
)

const (
	// filesEntry names the catalogue entry for the digests and the record. No user can have a name with a space.
	filesEntry = "acl files"
	// recordPrefix begins the last word of that entry. Version 0.3.0 takes the word for a digest, and appends another
	// when it loads a file, which invalidates the record.
	recordPrefix = "record:"
	maxDigests   = 256
)

// section is a mutable copy of the catalogue's users.
type section struct {
	version uint64
	rules   ruleSet
	applied record
	digests []string // of the files that were applied before the cluster had a record, oldest first
}

func sectionOf(stored *ring.Section) *section {
	sec := &section{version: stored.Version(), rules: stored.Entries()}
	for word := range strings.FieldsSeq(sec.rules[filesEntry]) {
		sec.applied = record{}
		if encoded, ok := strings.CutPrefix(word, recordPrefix); !ok {
			sec.digests = append(sec.digests, word)
		} else if text, err := base64.StdEncoding.DecodeString(encoded); err == nil {
			sec.applied, _ = decodeRecord(string(text), sec.rules) // without a record, all changes are in doubt
		}
	}
	delete(sec.rules, filesEntry)
	return sec
}

// entries is the inverse of sectionOf.
func (sec *section) entries() map[string]string {
	entries, words := maps.Clone(sec.rules), slices.Clone(sec.digests)
	if len(sec.applied.lines) > 0 || sec.applied.loaded > 0 {
		words = append(words, recordPrefix+base64.StdEncoding.EncodeToString([]byte(sec.applied.encode(sec.rules))))
	}
	if len(words) > 0 {
		entries[filesEntry] = strings.Join(words, " ")
	}
	return entries
}

// setLine records a line as applied.
func (sec *section) setLine(name, text, author string) {
	if sec.applied.exists() && sec.applied.lines[name].text != text {
		sec.applied.lines[name] = line{text: text, revision: firstRevision + sec.version, author: author}
	}
}

// remember records all users of f as applied, so that a restart with f does not undo later changes.
func (sec *section) remember(f *files, author string) {
	if !sec.applied.exists() && len(f.rules) > 0 {
		sec.digests = append(slices.DeleteFunc(sec.digests, func(d string) bool { return d == f.digest }), f.digest)
		if len(sec.digests) > maxDigests {
			sec.digests = slices.Delete(sec.digests, 1, 2) // other nodes most likely still have the first
		}
	}
	for _, name := range userNames(f.rules, sec.applied) {
		sec.setLine(name, f.rules[name], author)
	}
	sec.applied.inConfig = f.source == fromConfig
}

// reviseAll gives every user a new revision, even one without a line, so that all earlier edits are in doubt.
func (sec *section) reviseAll(author string) {
	if !sec.applied.exists() {
		return
	}
	sec.applied.loaded = firstRevision + sec.version
	for _, name := range userNames(nil, sec.applied) {
		sec.applied.lines[name] = line{text: sec.applied.lines[name].text, revision: sec.applied.loaded, author: author}
	}
}

// withoutStalePassword returns f, whose requirepass admits nobody if the cluster has applied another.
func (sec *section) withoutStalePassword(f files) *files {
	if applied := sec.applied.lines[passwordLine].text; f.password != "" && applied != "" && f.password != applied {
		f.password = "resetpass"
	}
	return &f
}

// userNames returns the sorted names of the users in rules and records.
func userNames(rules ruleSet, records ...record) []string {
	names := slices.Collect(maps.Keys(rules))
	for _, r := range records {
		names = slices.AppendSeq(names, maps.Keys(r.lines))
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == passwordLine })
}
