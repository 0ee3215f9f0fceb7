package replication

import "unsafe"

// One request that stays unanswered, such as a BLPOP on an idle queue, keeps its origin's Low from advancing. The
// records of all later ones then accumulate, although nobody will ask for most of them. So the table as a whole has a
// limit, at which its largest origin gives up the records that are least likely to be needed.

const dedupRecordBytes = int(unsafe.Sizeof(record{}))

// SetLimit limits Bytes. 0 leaves only the limits of each origin.
func (t *DedupTable) SetLimit(bytes int64) { t.limit.Store(bytes) }

// Bytes returns the memory of long replies and accumulated records. It takes no lock.
func (t *DedupTable) Bytes() int64 { return t.bytes.Load() }

// size leaves out a short queue, so that ordinary writes do not change it.
func (o *origin) size() int { return o.replyBytes() + o.queueBytes() + o.lost.size() }

func (o *origin) replyBytes() int { return o.bytes + o.pinned }

func (o *origin) queueBytes() int {
	if len(o.ring) <= keptRecords {
		return 0
	}
	return len(o.ring) * dedupRecordBytes
}

// account notes that an origin has grown or shrunk, and enforces the limit. The caller must hold no shard's mutex.
func (t *DedupTable) account(growth int) {
	total := t.bytes.Add(int64(growth))
	for limit := t.limit.Load(); growth > 0 && limit > 0 && total > limit; {
		freed := t.shrinkLargest()
		if total = t.bytes.Add(-int64(freed)); freed <= 0 {
			return
		}
	}
}

func (t *DedupTable) shrinkLargest() (freed int) {
	var largest uint64
	most := 0
	for i := range t.shards {
		s := &t.shards[i]
		s.mu.Lock()
		for id, o := range s.mu.origins {
			if size := o.size(); size > most {
				largest, most = id, size
			}
		}
		s.mu.Unlock()
	}
	s := t.shard(largest)
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.mu.origins[largest]
	if o == nil {
		return 0
	}
	before := o.size()
	switch max(o.replyBytes(), o.queueBytes(), o.lost.size()) {
	case o.replyBytes():
		o.shrinkReplies()
	case o.queueBytes():
		o.keepNewest(len(o.ring) / 4)
		o.resize(len(o.ring) / 2)
	default:
		o.lost.halve()
	}
	return before - o.size()
}

// shrinkReplies keeps the newest half of the reply bytes, and the oldest eighth. The newest reply always stays.
func (o *origin) shrinkReplies() {
	if o.n == 0 {
		return
	}
	total := o.replyBytes()
	for i := range o.bare {
		o.at(i).pinned = false
	}
	o.bytes, o.pinned, o.bare = total, 0, 0
	for keep := max(total/2, len(o.at(o.n-1).long)); o.bytes > keep; {
		o.dropOldestLongReply(total / 8)
	}
}
