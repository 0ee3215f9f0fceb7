package store

// candidate identifies an evictable key by its hash, so that the pool copies no keys. If two keys of a slot have the
// same 64-bit hash, either may be evicted.
type candidate struct {
	rank int64 // the key's rank when it was sampled; the lowest is evicted first
	hash uint64
	slot uint16
	db   uint8
}

func (c *candidate) same(o *candidate) bool {
	return c.hash == o.hash && c.slot == o.slot && c.db == o.db
}

// poolSize is the number of eviction candidates kept, as in Redis. 16 already come close to the exact order.
const poolSize = 16

// candidates keeps the best candidates seen so far, in falling order of rank: the best is the last.
type candidates struct {
	n     int
	items [poolSize]candidate
}

func (p *candidates) accepts(rank int64) bool { return p.n < poolSize || rank < p.items[0].rank }

// put adds or updates c. If the pool is full, it drops the worst candidate.
func (p *candidates) put(c candidate) {
	for i := range p.items[:p.n] {
		if p.items[i].same(&c) {
			p.n--
			copy(p.items[i:p.n], p.items[i+1:])
			break
		}
	}
	if !p.accepts(c.rank) {
		return
	}
	if p.n == poolSize {
		p.n--
		copy(p.items[:], p.items[1:])
	}
	i := p.n
	for ; i > 0 && p.items[i-1].rank < c.rank; i-- {
		p.items[i] = p.items[i-1]
	}
	p.items[i] = c
	p.n++
}

// pop removes and returns the best candidate.
func (p *candidates) pop() (c candidate, ok bool) {
	if p.n == 0 {
		return candidate{}, false
	}
	p.n--
	return p.items[p.n], true
}
