package store

import (
	"testing"
	"unsafe"
)

// What every command needs of its shard must be in one cache line, and the shards must spread over all cache sets.
func TestShardLayout(t *testing.T) {
	const line = 64
	var sh shard
	if offset, size := unsafe.Offsetof(Keyspace{}.shards), unsafe.Sizeof(sh); offset%line != 0 || size%(2*line) != line {
		t.Errorf("the shards start at offset %d, and take %d bytes each", offset, size)
	}
	if offset := unsafe.Offsetof(sh.mu.pool) + unsafe.Offsetof(sh.mu.pool.limit); offset >= line {
		t.Errorf("pool.limit is at offset %d", offset)
	}
}
