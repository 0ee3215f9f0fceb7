package verify

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/transfer/digest"
)

// state is what one side has under a key. The zero value is an absent key.
type state struct {
	digest.Digest
	expireAt int64 // unix ms, or 0 for none
}

// visible reports whether the key exists at now, in unix ms.
func (s *state) visible(now int64) bool {
	passed := func(at int64) bool { return at != 0 && at <= now }
	return s.Type != "" && !passed(s.expireAt) && !passed(s.ExpireAt())
}

// compare reports how the two sides of a key differ. now must not be earlier than either read.
func (v *verifier) compare(db int, key string, source, target *state, now int64) {
	add := func(kind Kind, format string, args ...any) { v.report.add(kind, db, key, fmt.Sprintf(format, args...)) }
	aspect, differ := digest.Compare(&source.Digest, &target.Digest, now)
	// With inexact expiries, a key may disappear from one side a little earlier than from the other.
	tolerance := v.tolerance.Milliseconds()
	switch {
	case !source.visible(now+tolerance) && !target.visible(now+tolerance):
		v.report.Expired++
	case target.Type == "":
		add(Missing, "the target lacks this %s", source.Type)
	case !source.visible(now) && v.AllowExtra: // an import does not write an expired key
	case source.Type == "":
		add(Extra, "only the target has this %s", target.Type)
	case source.Type != target.Type:
		add(Type, "%s in the source, %s in the target", source.Type, target.Type)
	case differ && aspect == digest.Content:
		add(Value, "the values differ: a %s of length %d in the source, %d in the target", source.Type, source.Length, target.Length)
	case differ && aspect == digest.FieldTTLs:
		add(FieldTTL, "the %s differ", aspect)
	case differ && (aspect.Replicated() || !v.live):
		add(Stream, "the %s differ", aspect)
	case (source.expireAt == 0) != (target.expireAt == 0), max(source.expireAt-target.expireAt, target.expireAt-source.expireAt) > tolerance:
		add(TTL, "expires %s in the source, %s in the target", expiryText(source.expireAt), expiryText(target.expireAt))
	case differ:
		v.report.Unreplicated++
	}
}

func expiryText(at int64) string {
	if at == 0 {
		return "never"
	}
	return time.UnixMilli(at).UTC().Format("at 2006-01-02T15:04:05.000Z")
}

// compareLibraries compares the source's libraries with those of the target.
func (v *verifier) compareLibraries(libraries []string) {
	target := map[string]library{}
	for _, code := range libraries {
		l := parseLibrary(code)
		target[l.name] = l
	}
	inSource := map[string]bool{}
	for _, l := range slices.SortedFunc(maps.Keys(v.libraries), func(a, b library) int { return strings.Compare(a.name, b.name) }) {
		inSource[l.name] = true
		if other, found := target[l.name]; !found {
			v.report.add(Function, 0, l.name, "the target lacks it")
		} else if other != l {
			v.report.add(Function, 0, l.name, "the code differs")
		}
	}
	v.report.Functions = len(inSource)
	for _, name := range slices.Sorted(maps.Keys(target)) {
		if !inSource[name] && !v.AllowExtra {
			v.report.add(Function, 0, name, "only the target has it")
		}
	}
}

// library identifies one version of a function library. The primaries of a Redis Cluster may have different ones.
type library struct {
	name string
	code [sha256.Size]byte
}

// parseLibrary takes the name from a first line such as "#!lua name=mylib".
func parseLibrary(code string) library {
	l := library{code: sha256.Sum256([]byte(code))}
	shebang, _, _ := strings.Cut(code, "\n")
	for word := range strings.FieldsSeq(shebang) {
		if option, value, _ := strings.Cut(strings.Trim(word, `"'`), "="); strings.EqualFold(option, "name") {
			l.name = strings.Clone(strings.Trim(value, `"'`))
		}
	}
	return l
}
