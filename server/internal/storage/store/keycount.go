package store

import "sync/atomic"

// keyCount is the number of a shard's keys in one database. It changes only under the latch, and can be read without.
//
// Such a read may see a transaction that later rolls back. A reader that holds the latch can rule that out, and marks
// the count as committed for later readers. Every change clears the mark.
type keyCount struct{ word atomic.Uint32 }

const committedMark = 1 << 31

func (k *keyCount) load() int64 { return int64(k.word.Load() &^ committedMark) }

func (k *keyCount) store(n int64) { k.word.Store(uint32(n)) }

// loadCommitted returns the count, and whether it is unchanged since markCommitted.
func (k *keyCount) loadCommitted() (n int64, ok bool) {
	word := k.word.Load()
	return int64(word &^ committedMark), word&committedMark != 0
}

// markCommitted requires the latch, and that no transaction has locked a slot of the shard.
func (k *keyCount) markCommitted() { k.word.Or(committedMark) }
