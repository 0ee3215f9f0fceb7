package store

import "math/bits"

// spareAddressSpace is how many bytes of address space MapArenas leaves for the Go heap and for large blocks.
const spareAddressSpace = 4 << 30

// AddressSpace is how many bytes of address space must be free to reserve all shards of a keyspace.
const AddressSpace = Shards*arenaSize + spareAddressSpace

// MapArenas maps the arenas of the shards in set, which costs no memory. Otherwise a shard maps its arena at its first
// write, and panics if it cannot. The caller must hold the latches, or be the only user of the keyspace.
func (ks *Keyspace) MapArenas(set LockSet) error {
	for s := uint64(set); s != 0; s &= s - 1 {
		p := &ks.shards[bits.TrailingZeros64(s)].mu.pool
		if p.arena != nil {
			continue
		}
		probe, err := ks.maps.system.reserve(arenaSize + spareAddressSpace)
		if err != nil {
			return err
		}
		_ = ks.maps.munmap(probe)
		if p.arena, err = ks.maps.tryReserve(arenaSize); err != nil {
			return err
		}
	}
	return nil
}
