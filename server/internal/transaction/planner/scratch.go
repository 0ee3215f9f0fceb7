package planner

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// scratch is a temporary keyspace in which a command runs on copies of its keys. It records the command's effects.
type scratch struct {
	ctx     command.Ctx
	like    *store.Keyspace
	changes []change
	used    []uint16 // slots to flush on release
	bytes   int      // total size of the loaded keys and recorded effects
	failed  bool     // the process ran out of address space, so keys may be missing
}

// change is an effect of a command.
type change struct {
	slot uint16
	db   uint8
	args [][]byte
}

func (s *scratch) Effect(slot uint16, db int, args [][]byte) {
	for _, arg := range args {
		s.bytes += len(arg)
	}
	s.changes = append(s.changes, change{slot: slot, db: uint8(db), args: command.CloneArgs(args)})
	s.used = append(s.used, slot)
}

// keyspaceList lists a planner's scratch keyspaces, because a sync.Pool cannot be drained reliably. Its pointers are
// weak, so the garbage collector still frees the keyspaces that the pool drops.
type keyspaceList struct {
	sync.Mutex
	all []weak.Pointer[store.Keyspace]

	// scarce is set once address space has run out. It ends pooling, because a pooled keyspace keeps its arenas.
	scarce atomic.Bool
}

func (l *keyspaceList) add(ks *store.Keyspace) {
	l.Lock()
	defer l.Unlock()
	if len(l.all) == cap(l.all) { // prune rarely: Value keeps a keyspace alive for the current collection
		l.all = slices.DeleteFunc(l.all, func(p weak.Pointer[store.Keyspace]) bool { return p.Value() == nil })
	}
	l.all = append(l.all, weak.Make(ks))
}

// Close unmaps the scratch keyspaces. No work of the planner may run during or after the call.
func (p *Planner) Close() {
	p.scratches.Lock()
	defer p.scratches.Unlock()
	for _, p := range p.scratches.all {
		if ks := p.Value(); ks != nil {
			ks.Close()
		}
	}
	p.scratches.all = nil
}

func (p *Planner) getScratch() *scratch {
	d, ok := p.scratchPool.Get().(*scratch)
	if !ok {
		d = p.newScratch()
	}
	d.ctx.KS.SetImportMode(p.Keyspace.ImportMode())
	return d
}

func (p *Planner) newScratch() *scratch {
	d := &scratch{like: p.Keyspace}
	ks := store.New(store.Options{Hash: func(key []byte) uint64 { return p.Keyspace.Ref(0, 0, key).Hash }, Sink: d})
	p.scratches.add(ks)
	d.ctx = command.NewCtx(command.Env{KS: ks, SlotOf: ring.SlotOf, Table: p.Table, NoBlock: true, OwnsSlotLocks: true})
	return d
}

const (
	maxPooledScratch = 1 << 20 // bytes above which a scratch keyspace is freed instead of pooled
	maintenanceSlice = time.Millisecond
)

// putScratch releases a scratch keyspace. Its replies and effects stay valid.
func (p *Planner) putScratch(d *scratch) {
	ks := d.ctx.KS
	if d.failed {
		p.scratches.scarce.Store(true)
	}
	if d.bytes > maxPooledScratch || p.scratches.scarce.Load() {
		ks.Close()
		return
	}
	for _, slot := range d.used {
		ks.LockSlot(slot)
		ks.FlushSlot(slot)
		ks.UnlockSlot(slot)
	}
	for ks.MaintainSlice(maintenanceSlice) { // the call does the work
	}
	d.ctx.Args, d.ctx.Out, d.ctx.HasImage = nil, resp.Writer{}, nil
	d.changes, d.used, d.bytes = nil, d.used[:0], 0
	p.scratchPool.Put(d)
}

// put applies one of the commands that recreate a fetched key, and reports whether it succeeded.
func (s *scratch) put(slot uint16, db uint8, args [][]byte) bool {
	for _, arg := range args {
		s.bytes += len(arg)
	}
	s.used = append(s.used, slot)
	return s.reserve(slot) && s.ctx.Apply(slot, int(db), args)
}

// reserve maps address space for writes to slots, and reports whether this and all earlier calls have succeeded.
func (s *scratch) reserve(slots ...uint16) bool {
	var set store.LockSet
	for _, slot := range slots {
		set |= s.ctx.KS.SetOf(slot)
	}
	s.failed = s.failed || s.ctx.KS.MapArenas(set) != nil
	return !s.failed
}

// scratchTime is the clock of a scratch keyspace in Unix milliseconds. It is so early that no key expires there,
// because only the key's primary may decide that.
const scratchTime = 2

const beforeScratchTime = "1"

// run executes a call and returns its reply.
func (s *scratch) run(c *call) []byte {
	if s.failed {
		return oomReply
	}
	s.ctx.KS.SetThresholds(*s.like.Thresholds())
	s.ctx.Args, s.ctx.DB, s.ctx.Now, s.ctx.Out = c.Args, int(c.DB), scratchTime, resp.Writer{Proto: int(c.Proto)}
	if len(c.slots) > 0 {
		s.ctx.Slot = c.slots[0]
	}
	s.ctx.Execute(c.Row)
	return s.ctx.Out.B
}

// dryRun returns a command's reply on an empty keyspace.
func (w *work) dryRun(c *call) []byte {
	d := w.planner.getScratch()
	defer w.planner.putScratch(d)
	return d.run(c)
}
