package store

// The sampling rate starts at 1, and falls until both the sample's memory and its CPU time are bounded.
const (
	allKeys = 1 << 32 // the threshold that samples every key

	maxShadowKeys = 20_000 // in all shadows together: about 3 MB

	maxAccesses   = 50_000       // sampled accesses per loadPeriod, above which the rate is halved
	loadPeriod    = 10_000       // ms
	busyThreshold = allKeys / 64 // load lowers the rate no further: its cost is now a small part of each request's

	// A sample of ampleKeys is still accurate when halved, so lightAccesses per loadPeriod are enough to halve it.
	ampleKeys     = 4096
	lightAccesses = 5000

	// A higher rate needs a new sample. That is worth it if, for sparsePeriod, sparseFactor times the rate would have
	// stayed within ampleKeys and half of maxAccesses.
	sparseFactor = 4
	sparsePeriod = 600_000 // ms
)

const (
	// shadowSamples is how many keys a shadow ranks per eviction. That comes as close to the exact order as the real
	// cache does with fewer samples and its pool.
	shadowSamples = 16
	// maxChargeDivisor limits a key to this fraction of the capacity, so that one huge value cannot empty the shadows.
	maxChargeDivisor = 32
	// refillWithin is how long after a real miss a write of the key is taken for the refill, in ms.
	refillWithin = 5000
)

// sample holds the sampled keys, and the shadow caches that share them.
type sample struct {
	ks        *Keyspace
	policy    Policy
	capacity  float64  // bytes of the real cache
	shadows   []shadow // indexed like ForecastFactors; under a density policy, also rivalShadow
	rivalLead int      // hits by which rivalShadow leads the shadow of the current size
	counts    sampleCounts

	keys  []sampledKey
	free  []int32          // unused indexes of keys
	index map[uint64]int32 // by keyID; only keys that a shadow holds
	dbs   [Databases]uint8 // the sampledKey.db of each database, so that SWAPDB changes no key

	anyExpiry  bool  // a shadow may hold a key with an expiry
	accesses   int   // since periodFrom
	periodFrom int64 // unix ms
	denseAt    int64 // when the sample was last too large or too busy for a higher rate, in unix ms
}

// sampleCounts are the cumulative counters of a sample.
type sampleCounts struct {
	reads         uint64
	misses        [shadows + 1]float64 // scaled up to all keys
	replicaMisses float64              // real misses of READONLY clients in replica slots, scaled likewise
	evictions     [shadows + 1]float64 // scaled likewise
}

// shadow is a simulated cache.
type shadow struct {
	bytes     int64
	keys      int
	evictable []int32 // indexes of sample.keys
}

// sampledKey is a key without its name and value.
type sampledKey struct {
	hash     uint64
	size     int64 // as Item.Size
	charge   int64 // what it adds to shadow.bytes
	ttl      int64 // ms, as last written; 0 = none
	missedAt int64 // time of the last real miss, in unix ms
	slot     uint16
	db       uint8
	held     uint8 // a bit for each shadow that holds the key
	hit      uint8 // a bit for each shadow that held it at missedAt
	scored   bool  // a read has counted in the duel since a shadow last inserted the key
	in       [shadows + 1]shadowEntry
}

// shadowEntry is the state of a key in one shadow.
type shadowEntry struct {
	expiry int64
	access uint32
	pos    int32 // index in shadow.evictable, if the key is evictable
}

func keyID(hash uint64, db uint8) uint64 { return hash + uint64(db)<<32 }

func (k *sampledKey) heldBy(shadow int) bool { return k.held>>shadow&1 != 0 }

// reset empties the sample, and sets its threshold.
func (s *sample) reset(ks *Keyspace, p Policy, threshold uint64, now int64) {
	if p != s.policy {
		ks.eviction.byRecency.Store(false)
	}
	*s = sample{ks: ks, policy: p, shadows: make([]shadow, shadows), index: map[uint64]int32{}, periodFrom: now, denseAt: now}
	if p.density() {
		s.shadows = append(s.shadows, shadow{})
	}
	for db := range s.dbs {
		s.dbs[db] = uint8(db)
	}
	ks.forecast.threshold.Store(min(threshold, allKeys))
}

// rate returns the share of all keys that are sampled.
func (s *sample) rate() float64 { return float64(s.ks.forecast.threshold.Load()) / allKeys }

// tooSparse reports whether the sample should start again at a higher rate.
func (s *sample) tooSparse(now int64) bool {
	if s.rate() == 1 || sparseFactor*len(s.index) > ampleKeys || 2*sparseFactor*s.accesses > maxAccesses {
		s.denseAt = now
	}
	s.advancePeriod(now)
	return now-s.denseAt >= sparsePeriod
}

func (s *sample) advancePeriod(now int64) {
	if d := now - s.periodFrom; max(d, -d) >= loadPeriod {
		s.accesses, s.periodFrom = 0, now
	}
}

// busy reports whether the sample takes more CPU time than its accuracy is worth.
func (s *sample) busy() bool {
	return s.accesses > maxAccesses || s.accesses > lightAccesses && len(s.index) >= ampleKeys
}

// enforceBounds counts an access, and lowers the sampling rate if the sample is too large or too busy.
func (s *sample) enforceBounds(now int64) {
	s.advancePeriod(now)
	s.accesses++
	f := &s.ks.forecast
	switch threshold := f.threshold.Load(); {
	case len(s.index) >= maxShadowKeys:
		f.threshold.Store(max(1, threshold*7/8))
	case threshold > busyThreshold && s.busy():
		f.threshold.Store(max(busyThreshold, threshold/2))
		s.accesses, s.periodFrom = 0, now
	default:
		return
	}
	s.denseAt = now
	s.removeIf(func(k *sampledKey) bool { return !f.samples(k.hash) })
}

// read simulates a read, for which the real cache has returned it.
func (s *sample) read(r Ref, it Item, now int64, touch bool) {
	defer s.enforceBounds(now)
	s.counts.reads++
	weight := 1 / s.rate()
	id, known := s.index[keyID(r.Hash, s.dbs[r.DB])]
	if !known {
		for i := range s.counts.misses {
			s.counts.misses[i] += weight
		}
		if it.Exists() && touch {
			s.write(&sampledWrite{hash: r.Hash, now: now, slot: r.Slot, db: uint8(r.DB)}, it)
		}
		return
	}
	k := &s.keys[id]
	s.expireKey(id, now)
	if s.policy.density() {
		s.scoreRead(k)
	}
	k.hit = 0
	if it.Exists() {
		s.setSize(k, it)
	} else {
		k.hit, k.missedAt = k.held, now
	}
	for i := range s.shadows {
		if k.heldBy(i) {
			if touch {
				k.in[i].access = s.ks.touched(k.in[i].access, now)
			}
			continue
		}
		s.counts.misses[i] += weight
		if it.Exists() && touch { // the client will not write the key, but it would have after this miss
			expiry := it.ExpireAt()
			if expiry != 0 {
				expiry = max(expiry, now+k.ttl)
			}
			s.insert(i, id, expiry, now)
		}
	}
	s.releaseIfUnheld(id)
}

// write simulates a write, after which the real cache holds it. If the key does not exist then, it leaves all shadows,
// even if the real cache had evicted it before.
func (s *sample) write(w *sampledWrite, it Item) {
	defer s.enforceBounds(w.now)
	id, known := s.index[keyID(w.hash, s.dbs[w.db])]
	switch {
	case !it.Exists():
		if known {
			s.remove(id)
		}
		return
	case !known:
		id = s.add(w)
	}
	k, expiry := &s.keys[id], it.ExpireAt()
	s.expireKey(id, w.now)
	s.setSize(k, it)
	newExpiry := !w.existed || expiry != w.expiry
	if newExpiry || !known {
		k.ttl = max(0, expiry-w.now)
	}
	if w.now-k.missedAt > refillWithin {
		k.hit = 0
	}
	for i := range s.shadows {
		switch e := &k.in[i]; {
		case !k.heldBy(i):
			s.insert(i, id, expiry, w.now)
		case k.hit>>i&1 != 0: // a refill, which the client would not have sent after this shadow's hit
		case newExpiry:
			access := s.ks.touched(e.access, w.now)
			s.drop(i, id)
			s.hold(i, id, expiry, access)
		default:
			e.access = s.ks.touched(e.access, w.now)
		}
	}
}

// add records a key that no shadow holds yet, and returns its index.
func (s *sample) add(w *sampledWrite) (id int32) {
	if n := len(s.free); n > 0 {
		id, s.free = s.free[n-1], s.free[:n-1]
	} else {
		id, s.keys = int32(len(s.keys)), append(s.keys, sampledKey{})
	}
	s.keys[id] = sampledKey{hash: w.hash, slot: w.slot, db: s.dbs[w.db]}
	s.index[keyID(w.hash, s.dbs[w.db])] = id
	return id
}

func (s *sample) setSize(k *sampledKey, it Item) {
	size := int64(it.Size())
	if size == k.size {
		return
	}
	charge := min(size, 1+int64(s.capacity*s.rate()/maxChargeDivisor))
	for i := range s.shadows {
		if k.heldBy(i) {
			s.shadows[i].bytes += charge - k.charge
		}
	}
	k.size, k.charge = size, charge
}

// insert adds a key to a shadow. Like the real cache, it evicts before the write.
func (s *sample) insert(shadow int, id int32, expiry, now int64) {
	s.evict(shadow, now)
	s.keys[id].scored = false
	s.hold(shadow, id, expiry, s.ks.initialAccess(now))
}

func (s *sample) evictable(e *shadowEntry) bool { return e.expiry != 0 || !s.policy.Volatile() }

func (s *sample) hold(shadow int, id int32, expiry int64, access uint32) {
	c, k := &s.shadows[shadow], &s.keys[id]
	k.in[shadow] = shadowEntry{expiry: expiry, access: access, pos: int32(len(c.evictable))}
	if s.evictable(&k.in[shadow]) {
		c.evictable = append(c.evictable, id)
	}
	k.held |= 1 << shadow
	c.bytes += k.charge
	c.keys++
	s.anyExpiry = s.anyExpiry || expiry != 0
}

// drop takes a key out of a shadow that holds it.
func (s *sample) drop(shadow int, id int32) {
	c, k := &s.shadows[shadow], &s.keys[id]
	if e := &k.in[shadow]; s.evictable(e) {
		last := c.evictable[len(c.evictable)-1]
		c.evictable[e.pos], s.keys[last].in[shadow].pos = last, e.pos
		c.evictable = c.evictable[:len(c.evictable)-1]
	}
	k.held &^= 1 << shadow
	k.hit &^= 1 << shadow
	c.bytes -= k.charge
	c.keys--
}

func (s *sample) releaseIfUnheld(id int32) {
	if k := &s.keys[id]; k.held == 0 {
		delete(s.index, keyID(k.hash, k.db))
		s.free = append(s.free, id)
	}
}

// remove takes a key out of the sample.
func (s *sample) remove(id int32) {
	for i := range s.shadows {
		if s.keys[id].heldBy(i) {
			s.drop(i, id)
		}
	}
	s.releaseIfUnheld(id)
}

func (s *sample) removeIf(match func(*sampledKey) bool) {
	for id := range s.keys {
		if k := &s.keys[id]; k.held != 0 && match(k) {
			s.remove(int32(id))
		}
	}
}

// expireKey takes a key out of the shadows in which it has expired, and reports whether it has an expiry in another.
func (s *sample) expireKey(id int32, now int64) (expires bool) {
	k := &s.keys[id]
	for i := range s.shadows {
		switch at := k.in[i].expiry; {
		case at == 0 || !k.heldBy(i):
		case at < now:
			s.drop(i, id)
		default:
			expires = true
		}
	}
	return expires
}

// expire removes all expired keys.
func (s *sample) expire(now int64) {
	if !s.anyExpiry {
		return
	}
	s.anyExpiry = false
	for id := range int32(len(s.keys)) {
		if s.keys[id].held != 0 {
			s.anyExpiry = s.expireKey(id, now) || s.anyExpiry
			s.releaseIfUnheld(id)
		}
	}
}

// resize sets the capacity of the real cache, in bytes.
func (s *sample) resize(capacity float64, now int64) {
	s.capacity = capacity
	for i := range s.shadows {
		s.evict(i, now)
	}
}

// maxShadowEvictions limits the time that one call of evict holds the mutex. Later calls evict the rest.
const maxShadowEvictions = 256

// evict shrinks a shadow to its capacity, as far as the policy allows.
func (s *sample) evict(shadow int, now int64) {
	c := &s.shadows[shadow]
	limit, ranking := s.capacity*s.rate(), s.ranking(shadow)
	if shadow != rivalShadow {
		limit *= ForecastFactors()[shadow]
	}
	for n := 0; n < maxShadowEvictions && float64(c.bytes) > limit && len(c.evictable) > 0; n++ {
		victim, lowest := int32(-1), int64(0)
		for range shadowSamples {
			id := c.evictable[s.ks.rand.intN(len(c.evictable))]
			k := &s.keys[id]
			rank, _ := s.ks.evictionRank(ranking, k.in[shadow].access, int(k.size), k.in[shadow].expiry, now)
			if victim < 0 || rank < lowest {
				victim, lowest = id, rank
			}
		}
		s.drop(shadow, victim)
		s.releaseIfUnheld(victim)
		s.counts.evictions[shadow] += 1 / s.rate()
	}
}
