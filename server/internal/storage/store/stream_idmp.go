package store

import (
	"container/heap"
	"maps"
	"slices"
	"unsafe"
)

// Idempotent production (XADD IDMP). A stream remembers, for each producer, the idempotent IDs (IIDs) of its latest
// entries in a FIFO list. An IID leaves the front of that list when the list is too long, or when the timestamp of its
// entry is too old. Only ExpireIIDs depends on the time, so a replica that repeats the primary's calls has equal state.

// IdmpConfig limits the IIDs that a stream remembers.
type IdmpConfig struct {
	Seconds int64 // how long
	Size    int64 // how many per producer
}

// DefaultIdmp is the configuration of a stream that has never been given another. It must not follow the settings,
// because payloads of older formats stand for it.
var DefaultIdmp = IdmpConfig{Seconds: 100, Size: 100}

// The upper limits of an IdmpConfig. The lower limits are 1.
const (
	MaxIdmpSeconds = 86400
	MaxIdmpSize    = 10000
)

// IdmpHead is a stream's configuration and counters for idempotent production.
type IdmpHead struct {
	IdmpConfig
	Added      uint64 // IIDs ever recorded
	Duplicates uint64 // entries ever refused
}

// idmpTable holds the IIDs of a stream. It is never empty, and neither is any of its producers.
type idmpTable struct {
	producers map[string]*producer
	byAge     producerHeap
	bytes     int // of the producers and their records
}

type producer struct {
	name        string
	records     map[string]*iidRecord
	first, last *iidRecord
	heapIndex   int
}

type iidRecord struct {
	iid        string
	entry      StreamID
	prev, next *iidRecord
}

// Approximate Go heap bytes, excluding names.
const (
	smallMapBytes  = 256
	mapSlotBytes   = 48
	idmpTableBytes = int(unsafe.Sizeof(idmpTable{})) + smallMapBytes
	producerBytes  = int(unsafe.Sizeof(producer{})) + smallMapBytes + mapSlotBytes + 16
	iidBytes       = int(unsafe.Sizeof(iidRecord{})) + mapSlotBytes
)

// producerHeap orders producers by their first record. Names break ties, so that replicas expire in the same order.
type producerHeap []*producer

func (h *producerHeap) Len() int { return len(*h) }

func (h *producerHeap) Less(i, j int) bool {
	a, b := (*h)[i], (*h)[j]
	return a.first.entry.Less(b.first.entry) || a.first.entry == b.first.entry && a.name < b.name
}

func (h *producerHeap) Swap(i, j int) {
	l := *h
	l[i], l[j] = l[j], l[i]
	l[i].heapIndex, l[j].heapIndex = i, j
}

func (h *producerHeap) Push(x any) {
	p := x.(*producer)
	p.heapIndex = len(*h)
	*h = append(*h, p)
}

func (h *producerHeap) Pop() any {
	n := len(*h) - 1
	p := (*h)[n]
	*h = slices.Delete(*h, n, n+1)
	return p
}

// Idmp returns the configuration and the counters.
func (s *Stream) Idmp() IdmpHead { return s.idmp }

// UsesIdmp reports whether the stream has any state of idempotent production that a new stream lacks.
func (s *Stream) UsesIdmp() bool { return s.iids != nil || s.idmp != IdmpHead{IdmpConfig: DefaultIdmp} }

// ConfigureIdmp sets the limits, and reports whether they changed. A change forgets all IIDs.
func (s *Stream) ConfigureIdmp(to IdmpConfig) bool {
	if to == s.idmp.IdmpConfig {
		return false
	}
	s.idmp.IdmpConfig = to
	s.report(func(c *Cursor) { c.push(EditOp{Kind: EditConfigureIdmp, Time: to.Seconds, Count: to.Size}) })
	s.noteNewState()
	if t := s.iids; t != nil {
		s.setIIDs(nil)
		if s.log != nil {
			s.log.recordIIDs(t.bytes, func() { s.setIIDs(t) })
		}
	}
	return true
}

func (s *Stream) setIIDs(t *idmpTable) {
	if s.iids != nil {
		s.account(-idmpTableBytes - s.iids.bytes)
	}
	if s.iids = t; t != nil {
		s.account(idmpTableBytes + t.bytes)
	}
}

func (s *Stream) accountIIDs(delta int) {
	s.iids.bytes += delta
	s.account(delta)
}

func (s *Stream) producer(name []byte) *producer {
	if s.iids == nil {
		return nil
	}
	return s.iids.producers[string(name)]
}

// LookupIID returns the entry that a producer has added under iid. Call ExpireIIDs first.
func (s *Stream) LookupIID(pid, iid []byte) (StreamID, bool) {
	if p := s.producer(pid); p != nil {
		if r := p.records[string(iid)]; r != nil {
			return r.entry, true
		}
	}
	return StreamID{}, false
}

// CountDuplicate counts an entry that was refused because its IID is known.
func (s *Stream) CountDuplicate() {
	s.idmp.Duplicates++
	s.report(func(c *Cursor) { c.push(EditOp{Kind: EditCountDuplicate}) })
}

// RecordIID remembers that a producer has added entry under iid. It replaces an earlier record of iid.
func (s *Stream) RecordIID(pid, iid []byte, entry StreamID) {
	s.report(func(c *Cursor) { c.recordIID(s, pid, iid, entry) })
	p := s.producer(pid)
	if p == nil {
		p = &producer{name: string(pid), records: make(map[string]*iidRecord)}
	} else if old := p.records[string(iid)]; old != nil {
		s.unlinkIID(p, old)
	}
	s.linkIID(p, &iidRecord{iid: string(iid), entry: entry, prev: p.last})
	if int64(len(p.records)) > s.idmp.Size {
		s.unlinkIID(p, p.first)
	}
	s.idmp.Added++
	s.noteNewState()
}

// links returns the pointers of r's neighbors that point to r while it is in p's list.
func (p *producer) links(r *iidRecord) (forward, backward **iidRecord) {
	forward, backward = &p.first, &p.last
	if r.prev != nil {
		forward = &r.prev.next
	}
	if r.next != nil {
		backward = &r.next.prev
	}
	return forward, backward
}

// linkIID inserts r between r.prev and r.next.
func (s *Stream) linkIID(p *producer, r *iidRecord) {
	if s.iids == nil {
		s.setIIDs(&idmpTable{producers: make(map[string]*producer)})
	}
	forward, backward := p.links(r)
	*forward, *backward, p.records[r.iid] = r, r, r
	s.accountIIDs(iidBytes + len(r.iid))
	if len(p.records) == 1 {
		s.iids.producers[p.name] = p
		heap.Push(&s.iids.byAge, p)
		s.accountIIDs(producerBytes + len(p.name))
	} else {
		heap.Fix(&s.iids.byAge, p.heapIndex)
	}
	if s.log != nil {
		s.log.recordIIDs(0, func() { s.unlinkIID(p, r) })
	}
}

// unlinkIID removes r, which keeps its pointers for a rollback.
func (s *Stream) unlinkIID(p *producer, r *iidRecord) {
	forward, backward := p.links(r)
	*forward, *backward = r.next, r.prev
	delete(p.records, r.iid)
	s.accountIIDs(-iidBytes - len(r.iid))
	switch {
	case p.first != nil:
		heap.Fix(&s.iids.byAge, p.heapIndex)
	case len(s.iids.producers) == 1:
		s.setIIDs(nil)
	default:
		delete(s.iids.producers, p.name)
		heap.Remove(&s.iids.byAge, p.heapIndex)
		s.accountIIDs(-producerBytes - len(p.name))
	}
	if s.log != nil {
		s.log.recordIIDs(iidBytes+len(r.iid), func() { s.linkIID(p, r) })
	}
}

// iidExpired reports whether r, which may be nil, is too old at now (unix ms).
func (s *Stream) iidExpired(r *iidRecord, now int64) bool {
	cutoff := now - s.idmp.Seconds*1000
	return r != nil && cutoff >= 0 && r.entry.Ms <= uint64(cutoff)
}

// expireIIDBatch is how many IIDs of other producers one call of ExpireIIDs removes. Replicas must agree on it.
const expireIIDBatch = 256

// ExpireIIDs removes the IIDs of one producer that have expired at now (unix ms), and some of other producers. It
// reports whether it removed any.
func (s *Stream) ExpireIIDs(pid []byte, now int64) (removed bool) {
	for p := s.producer(pid); p != nil && s.iidExpired(p.first, now); removed = true {
		s.unlinkIID(p, p.first)
	}
	for n := 0; n < expireIIDBatch && s.iids != nil && s.iidExpired(s.iids.byAge[0].first, now); n++ {
		s.unlinkIID(s.iids.byAge[0], s.iids.byAge[0].first)
		removed = true
	}
	if removed {
		s.report(func(c *Cursor) { c.push(EditOp{Kind: EditExpireIIDs, Group: string(pid), Time: now}) })
	}
	return removed
}

// TrackedIIDs counts the IIDs that have not expired at now (unix ms), and their producers.
func (s *Stream) TrackedIIDs(now int64) (producers, iids int) {
	if s.iids == nil {
		return 0, 0
	}
	for _, p := range s.iids.byAge {
		n := len(p.records)
		for r := p.first; s.iidExpired(r, now); r = r.next {
			n--
		}
		producers, iids = producers+min(n, 1), iids+n
	}
	return producers, iids
}

// ProducerData is a producer in a payload.
type ProducerData struct {
	Name []byte
	IIDs []IIDData // oldest first
}

// IIDData is an IID in a payload.
type IIDData struct {
	IID   []byte
	Entry StreamID
}

// Producers returns a copy of all IIDs, sorted by producer.
func (s *Stream) Producers() []ProducerData {
	if s.iids == nil {
		return nil
	}
	all := make([]ProducerData, len(s.iids.producers))
	for i, name := range slices.Sorted(maps.Keys(s.iids.producers)) {
		p := s.iids.producers[name]
		all[i] = ProducerData{[]byte(name), make([]IIDData, 0, len(p.records))}
		for r := p.first; r != nil; r = r.next {
			all[i].IIDs = append(all[i].IIDs, IIDData{[]byte(r.iid), r.entry})
		}
	}
	return all
}
