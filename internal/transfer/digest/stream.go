package digest

import (
	"encoding/binary"

	"github.com/ringcache/ringcache/server/rdb"
)

const streamIDBytes = 16

// stream relies on each stream type extending the one before it.
func (d *decoder) stream(t rdb.Type) {
	for range d.each {
		if base := d.bytes(); d.require(len(base) == streamIDBytes) {
			d.streamNode(binary.BigEndian.Uint64(base), binary.BigEndian.Uint64(base[8:]), d.unpack(t))
		}
	}
	d.number() // the length
	d.sums[LastID] = d.pair()
	if d.uncounted = t == rdb.TypeStreamListpacks; !d.uncounted {
		d.pair() // the first ID
		d.sums[Counters] = mix(d.pair(), d.number())
	}
	for range d.each {
		d.group(t)
	}
	if t >= rdb.TypeStreamListpacks4 {
		d.idempotency()
	}
}

// pair hashes two numbers, such as the parts of an ID.
func (d *decoder) pair() uint64 { return mix(d.number(), d.number()) }

func (d *decoder) rawID() uint64 {
	return hash(read(d, func() ([]byte, error) { return d.in.Raw(streamIDBytes) }))
}

// streamNode adds the entries of a node, whose IDs are relative to ms-seq.
func (d *decoder) streamNode(ms, seq uint64, p *packed) {
	const deleted, sameFields = 1, 2
	p.next() // the number of live entries
	p.next() // and of deleted ones
	var fields []uint64
	for n := p.int(); n > 0 && d.err == nil; n-- {
		fields = append(fields, p.hash())
	}
	p.next() // the end of the header
	for p.more() {
		flags := p.int()
		entry := mix(ms+uint64(p.int()), seq+uint64(p.int()))
		if flags&sameFields != 0 {
			for _, field := range fields {
				entry = mix(entry, mix(field, p.hash()))
			}
		} else {
			for n := p.int(); n > 0 && d.err == nil; n-- {
				entry = mix(entry, mix(p.hash(), p.hash()))
			}
		}
		p.next() // the entry's number of elements
		if flags&deleted == 0 {
			d.addOrdered(entry)
		}
	}
}

func (d *decoder) group(t rdb.Type) {
	group := d.hash()
	d.sums[Groups] += mix(group, d.pair())
	if !d.uncounted {
		d.sums[EntriesRead] += mix(group, d.number())
	}
	for range d.each {
		entry := mix(group, d.rawID())
		d.sums[Pending] += entry
		d.sums[DeliveryTimes] += mix(entry, uint64(d.time()))
		d.sums[Deliveries] += mix(entry, d.number())
	}
	for range d.each {
		consumer := mix(group, d.hash())
		d.sums[Consumers] += consumer
		d.time() // last seen
		if t >= rdb.TypeStreamListpacks3 {
			d.time() // last active
		}
		for range d.each {
			d.sums[Pending] += mix(consumer, d.rawID())
		}
	}
	if t >= rdb.TypeStreamListpacks5 {
		for range d.each {
			d.rawID() // released by XNACK, which shows above as a pending entry without an owner
		}
	}
}

// idempotency reads the state of XADD IDMP. It skips the remembered IDs, which each server prunes on its own schedule.
func (d *decoder) idempotency() {
	const defaultSeconds, defaultIDs = 100, 100
	d.sums[IDMPLimits] = d.pair() - mix(defaultSeconds, defaultIDs) // the defaults give 0, as do older formats
	for range d.each {
		d.bytes() // the producer
		for range d.each {
			d.bytes()
			d.pair()
		}
	}
	d.pair() // the statistics
}
