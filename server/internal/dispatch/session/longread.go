package session

import (
	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/dispatch/order"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// skimmedKeys stands for the keys of a long MGET. They stay in the reader's buffer, and only a worker parses them.
type skimmedKeys struct{}

func (skimmedKeys) Add(p []byte) []byte      { return p }
func (skimmedKeys) Received() int            { return 0 }
func (skimmedKeys) Assemble([][]byte) []byte { return nil }
func (skimmedKeys) Discard()                 {}

// skim reports whether a long MGET is arriving, and if so stops collecting its keys. This also raises its argument
// limit, which older nodes and transactions do not support.
func (in *longInput) skim() bool {
	s, mgr := in.s, in.s.mgr
	row := mgr.shared.Table.Lookup(s.rd.Begun())
	if row == nil || !row.IsLongRead(s.rd.Begun()) {
		return false
	}
	if s.subs.state != nil || mgr.view.Settings.AtomicMultiKey || mgr.exec.Level() < feature.OneRound {
		return false
	}
	s.rd.Skim()
	in.value = skimmedKeys{}
	return true
}

// execSkimmed runs a skimmed MGET. If it must wait, or a check needs its keys, it takes the ordinary path.
func (in *longInput) execSkimmed(name [][]byte, raw []byte) {
	s, mgr := in.s, in.s.mgr
	s.row = mgr.shared.Table.Lookup(name)
	if s.mayShortcut(longReadModes) && !mgr.view.Settings.AtomicMultiKey && !s.out.mustWait(order.Alone) {
		r := request.Request{Row: s.row, Raw: raw, OwnsRaw: s.rd.Give(raw), Caller: s.caller, Sink: s, Tag: s.ReserveReply()}
		if mgr.router.StartLongRead(&r) {
			mgr.counters.Count[stats.Reads]++
			s.Serialize()
			s.afterCommand(s.replyMode)
			return
		}
		s.out.cancelPending()
	}
	if args := request.Parse(raw); args != nil { // the loop's reader would retain the long list
		s.exec(s.mgr.shared.Table.Lookup(args), args, raw)
		return
	}
	s.reject(s.row, request.ErrTooLarge)
	s.afterCommand(s.replyMode)
}

// startLongRead reports whether it has started a reassembled request as a long MGET, without parsing its keys.
func (pr *Peer) startLongRead(h *bus.Header, payload []byte) bool {
	if h.Type != bus.FrameRequest || h.Flags&(bus.FlagWriteID|bus.FlagPart|bus.FlagSlots) != 0 {
		return false
	}
	row := pr.mgr.shared.Table.LongReadRow(payload)
	r := request.Request{Row: row, Raw: payload, OwnsRaw: true, Caller: request.CallerOf(h), Hops: h.Hops, Epoch: h.Epoch, Sink: pr, Tag: h.ID}
	if row == nil || !pr.mgr.router.StartLongRead(&r) {
		return false
	}
	pr.mgr.counters.Count[stats.Served]++
	return true
}
