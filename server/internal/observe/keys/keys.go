// Package keys serves the views of the keyspace: "slots", "slotload", "slotstats", "hotkeys", "key" and "bigkeys".
//
// The views only read. They change neither a key's LRU or LFU state nor the hit counts, and do not delete expired keys.
package keys

import (
	"cmp"
	"fmt"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

const (
	defaultKeys = 20   // keys listed if the query has no count
	maxKeys     = 1024 // most keys listed, as by CLUSTER HOTKEYS
)

// Source gives access to this node's keys.
type Source struct {
	Keyspace *store.Keyspace
	Map      func() *ring.Map
	Leased   func() bool
	// Primary reports whether this node is the slot's primary and has its data. It is called under the slot's latch.
	Primary func(slot uint16) bool
	// Responsive reports whether a replica is alive and follows its primary.
	Responsive func(primary, replica ring.NodeID) bool
	// Table knows the value types.
	Table *command.Table
}

// read runs fn under the slot's latch once no transaction locks the slot, so that fn sees no write that may still roll
// back. It reports whether that happened within the timeout.
func (s *Source) read(slot uint16, timeout time.Duration, fn func()) bool {
	s.Keyspace.LockSlot(slot)
	defer s.Keyspace.UnlockSlot(slot)
	if s.Keyspace.IsTxnLocked(slot) {
		return s.Keyspace.ReadOnUnlock(slot, timeout, fn)
	}
	fn()
	return true
}

// length returns the bytes of a string or the elements of a collection, from its stored count. For a hash, that
// includes expired fields that are not deleted yet.
func (s *Source) length(it store.Item) int {
	switch it.Type() {
	case store.TypeList:
		return new(s.Keyspace.List(store.Ref{}, it, 0)).Len()
	case store.TypeSet:
		return new(store.MembersOf(it)).Len()
	case store.TypeZset:
		return new(store.ScoresOf(it)).Len()
	case store.TypeHash:
		return new(it.Hash()).Stored()
	case store.TypeStream:
		return it.Object().(*store.Stream).Len()
	case store.TypeString:
		return it.Len()
	default:
		return s.Table.ValueTypeOf(it).Len(it.Value())
	}
}

// listLength validates the count of a query, and applies the default.
func listLength(count int) (int, error) {
	if count < 0 || count > maxKeys {
		return 0, fmt.Errorf("%w: count must be from 1 to %d", rpc.ErrQuery, maxKeys)
	}
	return cmp.Or(count, defaultKeys), nil
}
