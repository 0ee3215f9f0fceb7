package longscript

import (
	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
)

// Reply prediction.
//
// A script with many calls does not wait for each. It fetches copies of its keys in advance (readahead.go), and runs
// a call on the copy to predict the reply. The primaries later run the same calls in batches (batch.go), so they alone
// change data, emit events and count statistics. The slots are locked, so a prediction is wrong only if a primary
// refuses a write, or has other settings. The script then restarts without prediction.

const (
	predictAfter    = 32       // calls that an attempt makes before it predicts any
	smallKey        = 4 << 10  // bytes that cost about as much to copy as one round trip
	maxCopiedKey    = 8 << 20  // bytes
	maxOverlayBytes = 16 << 20 // of copies and the writes to them; beyond this, all are discarded
	copyOverhead    = 512      // bytes counted for each copy in addition to its data
	// escalateSlots is the number of fetched slots at which a script locks all. It stalls most clients by then, and
	// each further batch could conflict and restart it.
	escalateSlots = ring.Slots / 4
	widenAfter    = 128 // SCAN calls that keep their COUNT
	wideScan      = 500 // the least COUNT of later ones
)

// keyCopy is the state of a fetched key.
type keyCopy struct {
	image   []byte // nil once loaded into the overlay
	now     int64  // the transaction's time on the key's primary
	size    int    // bytes, as of the fetch
	waits   int    // calls that have waited for the primary since the fetch
	db      uint8
	valid   bool // the key has changed only by predicted calls
	omitted bool // only the metadata was fetched
}

func (k *keyCopy) serves(db uint8, need command.Dependency) bool {
	current := k != nil && k.valid && k.db == db
	return current && (!k.omitted || need == command.OnMetadata)
}

// predictor is an attempt's state of reply prediction. It belongs to the script's goroutine.
type predictor struct {
	overlay *command.Overlay // nil until needed
	copies  map[string]*keyCopy
	bytes   int
	need    command.Dependency // the most that any call has needed
	calls   int
	scans   int
	ahead   readahead
	fetched slots.Set
}

// predict returns the reply that a script's call will get, and queues the call. It returns nil if it has done neither.
func (a *attempt) predict(c *call) []byte {
	p := a.predictor
	need, size := c.Row.DependsOn(c.Args), sizeOf(c.Args)
	unpredictable := need == command.OnMore || size > maxBatchBytes || c.by == byTransaction
	if p.calls++; p.calls <= predictAfter || unpredictable {
		return nil
	}
	key := c.Args[1]
	k := p.copies[string(key)]
	if !k.serves(c.DB, need) || p.bytes > 2*maxOverlayBytes {
		if c.deferrable() {
			return nil
		}
		if k = a.fetch(key, k, c.DB, need); !k.serves(c.DB, need) {
			return nil
		}
	}
	if k.image != nil {
		if p.overlay == nil {
			p.overlay = command.NewOverlay(a.w.runner.Planner.Table, a.w.runner.Planner.Keyspace)
		}
		if k.valid, k.image = p.overlay.Load(key, k.image, k.now), nil; !k.valid {
			return nil
		}
		p.ahead.earn(a.allLocked)
	}
	reply := p.overlay.Run(c.Row, c.Args, int(c.Proto), k.now)
	if reply == nil {
		return nil
	}
	if c.Row.Has(command.DenyOOM) {
		p.bytes += size
	}
	if k.size > maxBatchBytes && !k.omitted && !c.Row.Has(command.Fast) {
		a.batch.slow++
	}
	return a.batch.add(c, reply)
}

// fetch copies a key, and those that will probably follow. old is its outdated copy, if any. A large key is copied
// only once its calls have spent as long on round trips as that takes; until then fetch returns nil.
func (a *attempt) fetch(key []byte, old *keyCopy, db uint8, need command.Dependency) *keyCopy {
	p, b := a.predictor, &a.batch
	b.db, b.limit = db, 0
	if p.need = max(p.need, need); p.need == command.OnValue {
		b.limit = smallKey
	}
	switch {
	case old == nil || old.size <= smallKey:
		b.peeks = p.ahead.guess(key, func(name []byte) bool { return p.copies[string(name)] != nil }, func(name []byte) bool {
			k := p.copies[string(name)]
			return k == nil || k.size <= smallKey && !k.serves(db, need)
		})
	case old.waits*smallKey < old.size || old.size > maxCopiedKey:
		old.waits++
		return nil
	default:
		b.peeks, b.limit = command.CloneArgs([][]byte{key}), maxCopiedKey
	}
	names, copies := b.peeks, make([]keyCopy, len(b.peeks))
	if b.copies = copies; !a.allLocked {
		for _, name := range names {
			p.fetched.Add(ring.SlotOf(name))
		}
		b.lockAll = p.fetched.Len() >= escalateSlots
		a.allLocked = b.lockAll
	}
	if !a.flush() {
		return nil
	}
	if p.bytes > maxOverlayBytes {
		p.discard()
	}
	for i, name := range names {
		p.copies[string(name)] = &copies[i]
		p.bytes += copyOverhead + len(name) + len(copies[i].image)
	}
	return p.copies[string(key)]
}

// widenScan raises the COUNT of SCAN, which is only a hint, once a script is evidently iterating over the keyspace.
func (p *predictor) widenScan(c *call) {
	if c.Row.Name == "scan" && c.by != byTransaction {
		if p.scans++; p.scans > widenAfter {
			c.Args = command.WithMinScanCount(c.Args, wideScan)
		}
	}
}

// invalidate marks the copies that an unpredicted call may change.
func (p *predictor) invalidate(c *call) {
	switch {
	case len(p.copies) == 0 || c.Row.Flags&(command.Write|command.MayReplicate) == 0:
	case c.Row.Route == command.AllPrimaries:
		p.discard()
	default:
		pos, _ := c.Row.KeyPositions(c.Args, nil)
		for _, i := range pos {
			if k := p.copies[string(c.Args[i])]; k != nil {
				k.valid = false
			}
		}
	}
}

// discard frees all copies.
func (p *predictor) discard() {
	if p.overlay != nil {
		p.overlay.Close()
	}
	clear(p.copies)
	p.overlay, p.bytes = nil, 0
}
