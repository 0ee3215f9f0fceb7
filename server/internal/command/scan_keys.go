package command

import (
	"strings"

	"github.com/ringcache/ringcache/internal/glob"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// keyList collects the matching keys of KEYS or SCAN.
type keyList struct {
	prefix   []byte // of all matching keys
	pattern  []byte // nil if the prefix suffices
	typeName []byte // nil matches all types

	withPositions bool // each key follows its position

	body resp.Writer
	keys int
}

func newKeyList(pattern, typeName []byte) keyList {
	prefix, suffices := glob.Prefix(pattern)
	if suffices || string(pattern) == "*" {
		pattern = nil
	}
	return keyList{prefix: prefix, pattern: pattern, typeName: typeName}
}

// add appends a key of the current slot to w.list, if it matches. The keyspace has checked its prefix.
func (w *slotWalk) add(it store.Item) {
	l, key := &w.list, it.Key()
	if l.typeName != nil {
		if name := w.c.Table.TypeName(it); len(name) != len(l.typeName) || !strings.EqualFold(name, string(l.typeName)) {
			return
		}
	}
	if l.pattern != nil && !glob.Match(l.pattern, key) {
		return
	}
	if l.withPositions {
		l.body.Int(int64(position(int(w.slot), w.c.KS.HashOf(it))))
	}
	l.body.Bulk(key)
	l.keys++
}
