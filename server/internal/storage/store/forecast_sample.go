package store

// maxSampledWrites is how many writes a shard collects before it passes them to the shadows, even within a command.
const maxSampledWrites = 64

// sampledWrite is a sampled key that was looked up for writing. What the write did is read from the keyspace when the
// latch is released, so the many functions that change a key need not report to the forecast.
type sampledWrite struct {
	hash    uint64
	now     int64
	slot    uint16
	db      uint8
	existed bool
	expiry  int64 // before the write
	nameEnd int   // in sampledWrites.names
}

// sampledWrites are the writes of a shard that the shadows have yet to see.
type sampledWrites struct {
	list  []sampledWrite
	names []byte // the keys' names, one after the other
}

// maxKeptNames is the largest sampledWrites.names that is reused, in bytes.
const maxKeptNames = 4 << 10

func (f *forecaster) samples(hash uint64) bool { return uint64(uint32(hash)) < f.threshold.Load() }

// sampleLookup passes the lookup of a sampled key to the shadows. The caller must hold the latch.
func (ks *Keyspace) sampleLookup(r Ref, it Item, now int64, mode Mode) {
	if mode&(Count|Modify) == 0 || mode&Expired != 0 { // not a client's access
		return
	}
	f, shard := &ks.forecast, r.Slot%Shards
	if mode&Count != 0 {
		if it.sh.mu.unsettled {
			ks.settleWrites(shard)
		}
		f.mu.Lock()
		switch {
		case !f.samples(r.Hash): // the threshold has just been lowered
		case mode&Hide == 0:
			f.mu.read(r, it, now, mode&Touch != 0)
		case !it.Exists():
			f.mu.counts.replicaMisses += 1 / f.mu.rate()
		}
		f.mu.Unlock()
	}
	if mode&Modify != 0 {
		writes := &f.writes[shard]
		if len(writes.list) == maxSampledWrites {
			ks.settleWrites(shard)
		}
		writes.names = append(writes.names, r.Key()...)
		w := sampledWrite{hash: r.Hash, now: now, slot: r.Slot, db: uint8(r.DB), existed: it.Exists(), nameEnd: len(writes.names)}
		if w.existed {
			w.expiry = it.ExpireAt()
		}
		writes.list, it.sh.mu.unsettled = append(writes.list, w), true
	}
}

// settleWrites passes the results of a shard's sampled writes to the shadows. The caller must hold the latch.
func (ks *Keyspace) settleWrites(shard uint16) {
	f := &ks.forecast
	writes, nameStart := &f.writes[shard], 0
	for i := range writes.list {
		w := &writes.list[i]
		found := ks.Lookup(NewRef(w.slot, int(w.db), w.hash, writes.names[nameStart:w.nameEnd]), w.now, Expired)
		nameStart = w.nameEnd
		f.mu.Lock()
		if f.samples(w.hash) {
			f.mu.write(w, found)
		}
		f.mu.Unlock()
	}
	writes.list, writes.names, ks.shards[shard].mu.unsettled = writes.list[:0], writes.names[:0], false
	if cap(writes.names) > maxKeptNames {
		writes.names = nil
	}
}

// FlushForecast tells the forecast that a database, or AnyDB, was flushed. FlushSlotDB cannot do that, because the
// shadows also hold keys of slots that are really empty. It needs no latch.
func (ks *Keyspace) FlushForecast(db int) {
	mu := &ks.forecast.mu
	mu.Lock()
	defer mu.Unlock()
	mu.removeIf(func(k *sampledKey) bool { return db == AnyDB || k.db == mu.dbs[db] })
}

// SwapForecast tells the forecast that two databases were swapped. It needs no latch.
func (ks *Keyspace) SwapForecast(a, b int) {
	mu := &ks.forecast.mu
	mu.Lock()
	defer mu.Unlock()
	mu.dbs[a], mu.dbs[b] = mu.dbs[b], mu.dbs[a]
}
