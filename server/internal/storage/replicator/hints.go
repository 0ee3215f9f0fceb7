package replicator

import (
	"cmp"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// A node sends its access hints (see store/access_hints.go) in one batch per tick. So they cost a stream at most ten
// writes per second, and a replica a millisecond or two at a time.
const (
	// hintBatch is about how many hints a batch has at most. Further ones wait in the keyspace, or are dropped there.
	hintBatch = 4096
	// freeHints is what each batch may have in addition to the hints that hits and evictions earn.
	freeHints = 256
	// hintInterval is the least time between two batches. It is a little less than a tick, and any loop may send one.
	hintInterval = 90 * time.Millisecond
)

// Compile-time check that the wire format and the store number the access modes alike.
var _ = [1]struct{}{}[int(replication.AccessLFU)^int(store.AccessLFU)|int(replication.AccessDensity)^int(store.AccessDensity)]

// hintSender is the state of sendHints.
type hintSender struct {
	sync.Mutex // guards the fields below and outStream.hints; precedes latches and senders
	next       time.Duration
	taken      []store.AccessHint
	frames     []byte
}

// wantsHints reports whether the replicas can use hints.
func (rep *Replicator) wantsHints(o *routes) bool {
	if o == nil || len(o.all) == 0 || !supportsLevel(rep.host.Cluster, feature.AccessHints) {
		return false
	}
	_, evicts := rep.host.Keyspace.VictimIdle() // a node without a limit may evict for its replicas
	return evicts || rep.host.MaxMemory == nil || rep.host.MaxMemory() > 0
}

// sendHints turns the collection of hints on or off, and appends a batch to the streams if one is due. It never waits
// for a latch. mono is a monotonic time, and now is in Unix ms.
func (rep *Replicator) sendHints(mono time.Duration, now int64) {
	h, ks, o := &rep.hints, rep.host.Keyspace, rep.out.Load()
	if o == nil || !h.TryLock() {
		return
	}
	defer h.Unlock()
	if mono < h.next {
		return
	}
	h.next = mono + hintInterval
	on := ks.CollectHints(rep.wantsHints(o), now)
	from := replication.HintHeader{Now: now, Mode: replication.AccessMode(ks.ExportMode())}
	if h.taken = ks.TakeHints(h.taken[:0], store.AccessMode(from.Mode), cmp.Or(rep.opt.freeHints, freeHints), hintBatch); !on {
		return
	}
	for _, hint := range h.taken {
		for _, f := range o.streamsOf(hint.Slot) {
			f.hints = append(f.hints, replication.AccessHint(hint))
		}
	}
	for _, f := range o.all {
		if len(f.hints) > 0 {
			h.frames = replication.AppendHints(h.frames[:0], from, f.hints)
			f.sender.AppendHints(h.frames)
			f.hints = f.hints[:0]
		}
	}
}

var _ replication.AccessTarget = (*target)(nil)

func (t *target) ApplyHints(from replication.HintHeader, hints []replication.AccessHint) {
	t.clockLead = t.ctx.Now - from.Now
	origin := store.AccessOrigin{Mode: store.AccessMode(from.Mode), ClockLead: t.clockLead}
	var batch [store.MaxPrefetch]store.AccessHint
	for len(hints) > 0 {
		n := min(len(hints), len(batch))
		for i, hint := range hints[:n] {
			batch[i] = store.AccessHint(hint)
		}
		t.ctx.KS.ApplyHints(batch[:n], origin, from.Copied, t.ctx.Now)
		hints = hints[n:]
	}
}

func (t *target) LoadDensity(slot uint16, db int, images []byte) error {
	return t.load(slot, db, store.AccessDensity, images)
}

func (t *target) DensityToLRU(images []byte) { store.DensityImagesToLRU(images, t.ctx.Now) }

// scanAccess is what one step of a scan knows about access metadata.
type scanAccess struct {
	hinted bool // the receiver is a replica that knows hints and all access modes
	from   replication.HintHeader
	hints  []replication.AccessHint // for the keys that the step has sent as commands
}

// beginAccess prepares a step of the scan.
func (s *source) beginAccess() {
	s.access.hinted = s.stream != nil && supportsLevel(s.cluster, feature.AccessHints)
	s.access.from = replication.HintHeader{Now: s.now().UnixMilli(), Mode: replication.AccessMode(s.ks.ExportMode()), Copied: true}
}

// appendImage appends a key's image. Journals, backups and older nodes get AccessDensity as AccessLRU.
func (s *source) appendImage(dst []byte, db int, image []byte) []byte {
	a := &s.access
	if a.hinted && s.images < 0 {
		dst = replication.AppendHints(dst, a.from, nil) // tells the clock
	}
	density := a.from.Mode == replication.AccessDensity
	if density && a.hinted {
		dst, s.images = replication.AppendDensityImage(dst, s.images, s.slot, db, image)
		return dst
	}
	if dst, s.images = replication.AppendImage(dst, s.images, s.slot, db, a.from.Mode == replication.AccessLFU, image); density {
		store.DensityImagesToLRU(dst[len(dst)-len(image):], a.from.Now)
	}
	return dst
}

// noteAccess adds the hint for a key that is complete on the receiver, but was not sent as an image.
func (s *source) noteAccess(db int, it store.Item) {
	if s.access.hinted {
		s.access.hints = append(s.access.hints, replication.AccessHint(s.ks.HintOf(s.slot, db, it)))
	}
}

// endAccess appends the hints of a step.
func (s *source) endAccess(dst []byte) []byte {
	a := &s.access
	if len(a.hints) > 0 {
		dst = replication.AppendHints(dst, a.from, a.hints)
	}
	if a.hints = a.hints[:0]; cap(a.hints) > hintBatch {
		a.hints = nil
	}
	return dst
}
