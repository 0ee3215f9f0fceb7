// Package store is a node's storage engine: one hash table for each of 16384 slots in 16 databases, with expiry,
// eviction, access statistics, undo logs and exact memory accounting.
//
// It must not use the network or read the wall clock: callers pass the time in unix milliseconds. Data is accessed
// through handles ([Item]), which hide the representation and are valid only under their slot's latch.
//
// # Memory
//
// Keys, values and indexes live outside the Go heap, in memory that must contain no Go pointers. So GC work does not
// grow with the data, and unused memory returns to the OS. The Go heap holds only 32 bytes per slot of each database in
// use, the directories of large tables (16 bytes per hundred keys or so), and 16 bytes per 16 KB page.
//
//	slot 4711, database 0              segment: 1 to 16 buckets of 64 bytes      pool of the slot's shard
//	+-----------------------+  one     +-------------------------------------+   +--------- page, 16 KB ---------+
//	| table                 |--------->| tags 12 | used | overflow | refs 12 |-->| entry | entry | free | ...    |
//	| root, directory, keys |  segment +-------------------------------------+   +-- blocks of one size class ---+
//	+-----------------------+          | tags 12 | used | overflow | refs 12 |       |
//	| or several segments,             +-------------------------------------+       v
//	v by hash prefix                      ^                                +------------------------------------+
//	+----+----+----+----+                 |                                | flags access lengths | key | value |
//	| 00 | 01 | 10 | 11 |-----------------+                                +------------------------------------+
//	+---- directory ----+                                                   above 1 KB: medium blocks, across pages
//	                                                                        values above 16 KB: large blocks
//
// A lookup touches the table, the directory if there is one, one bucket and the entry: three or four cache lines. The
// overhead for a 17-byte key with a 32-byte value, in bytes:
//
//	entry    4 flags and access, 2 lengths; 55 with key and value, in a block of 56    7 (15 with an expiry)
//	bucket   64 for 12 keys, of which 10.5 are in use before the segment grows         6 to 8
//	pools    partly used pages, page descriptors, directories, tables                  2 to 4
//	total                                                                              15 to 19
//
// From the bottom up: memory.go, class.go, pool.go, medium.go, ospage.go and large.go are the allocator; segment.go,
// table.go and find.go the index; entry.go, item.go and write.go keys and values. Small collections use package
// listpack, oversized.go and intset.go, large ones dict.go and quicklist.go, and other types opaque.go. expire.go and
// evict.go remove keys, compact.go and object.go reclaim memory, and undo.go rolls commands back.
//
// # Iteration
//
// [Keyspace.Walk] iterates over a slot by hash range, and a range means the same however the table is resized. So SCAN,
// KEYS, slot copies, expiry, compaction and eviction need only one hash as a cursor while others change the slot.
//
// # Latches
//
// Slots are spread over 64 shards. A shard's mutex, its latch, guards its pool and its slots in all databases. A shard
// holds every 64th slot, so that a node's contiguous slot range uses all shards. [Keyspace.Lock] acquires several
// latches in ascending order. The mutexes of background work (expirer, evictor, maintainer) come before a latch; those
// of large blocks and mappings come after. No other nesting is allowed.
//
// Counters and bitmaps are atomics, written under the slot's latch and read without it.
//
// # Rejected
//   - Tables that double, as in Redis: slots are about equally full, so all tables would be half empty at once.
//   - Linear hashing: buckets are unevenly full most of the time, and need overflow buckets.
//   - Storing the whole hash: 4 to 8 more bytes per key, to save 10 ns per key when a segment splits.
//   - Page headers, or back references from entries: 2 to 8 more bytes per key, only for compaction, which is rare.
//   - Keeping the block of a value that shrinks: eviction relies on that memory being freed.
package store
