package driver

import (
	"slices"
	"time"
	"unsafe"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/ledger"
)

// Memory of results.
//
// The result of a step stays in memory until its transaction ends, and the ledger does not know it. A step cannot wait
// for memory: the transactions that hold it may be waiting for this one on another node. So while replies are large
// or unknown, transactions wait before they begin (see Loop.Congested). If they grow suddenly, the reply meter limits
// each result, and holdResult their sum.

// recentReplies estimates the size of the next reply of an event loop's transactions.
type recentReplies struct {
	size    int           // a decaying maximum, in bytes
	largeAt time.Duration // clock.Mono time of the last large reply
	lastAt  time.Duration // the same for any reply
}

// presumedReply is the estimate in bytes while nothing is known. A few small replies correct it.
const presumedReply = 1 << 20

// beginBurst must be called when a transaction begins, and no other is running.
func (r *recentReplies) beginBurst(now time.Duration) {
	if r.lastAt == 0 || now-r.lastAt >= time.Second {
		r.size, r.largeAt = max(r.size, presumedReply), now
	}
}

// note records a reply, and reports whether requests may have been waiting for it.
func (r *recentReplies) note(size int, now time.Duration) (wake bool) {
	const decayShift = 3
	wake, r.lastAt = r.size >= ledger.Unit, now
	if r.size = max(size, r.size-r.size>>decayShift); size >= ledger.Unit {
		r.largeAt = now
	}
	return wake
}

// exceed reports whether n replies probably exceed a budget in bytes. The estimate expires, so that transactions that
// wait for locks do not keep out the others for long.
func (r *recentReplies) exceed(n, budget int, now time.Duration) bool {
	return r.size >= ledger.Unit && n > budget/r.size && now-r.largeAt < time.Second
}

// Congested reports whether the probable replies of this loop's transactions exceed its share of the node's budget,
// so that a request with that hop count must wait.
func (l *Loop) Congested(budget int, hops uint8) bool {
	return l.recent.exceed(l.competitors(hops), budget/len(l.driver.loops), l.ev.Mono())
}

// competitors returns how many transactions count against a request. Local clients and peers can each always use half
// of the budget. Otherwise the peers' requests, which are retried first, would starve the others.
func (l *Loop) competitors(hops uint8) int { return min(l.inFlight, 2*l.byOrigin[min(hops, 1)]) }

// heavyRequests lists an event loop's large requests in flight, oldest first. Each counts for a second only, so that a
// long-running script or a transaction that waits for locks does not keep out the others.
type heavyRequests struct {
	list  []heavyRequest
	bytes int
}

type heavyRequest struct {
	*pendingRequest
	until time.Duration // clock.Mono time
}

func (h *heavyRequests) add(b *pendingRequest, now time.Duration) {
	h.list, h.bytes = append(h.list, heavyRequest{b, now + time.Second}), h.bytes+len(b.r.Raw)
}

// remove reports whether b still counted, so that requests may have been waiting for it.
func (h *heavyRequests) remove(b *pendingRequest) bool {
	i := slices.IndexFunc(h.list, func(e heavyRequest) bool { return e.pendingRequest == b })
	if i >= 0 {
		h.list, h.bytes = slices.Delete(h.list, i, i+1), h.bytes-len(b.r.Raw)
	}
	return i >= 0
}

func (h *heavyRequests) exceed(budget int, now time.Duration) bool {
	for len(h.list) > 0 && h.list[0].until <= now {
		h.remove(h.list[0].pendingRequest)
	}
	return h.bytes > budget
}

// largeResult is the size in bytes from which a result is counted. Smaller ones leave the send buffers soon.
const largeResult = 64 << 10

// heldResults lists the last large result of each transaction that may still hold locks here.
type heldResults struct {
	list    []heldResult
	scratch []byte // in which steps write, because growing a result to its size would leave five times as much garbage
	slots   int    // how many the running step has
}

type heldResult struct {
	id    txn.ID
	slot  uint16
	bytes int // with its copies
}

// scratchBytes is the size up to which the reply meter does not manage a buffer. Only written pages take memory.
const scratchBytes = 1 << 20

func (r *heldResults) buffer() []byte {
	if r.scratch == nil {
		r.scratch = longcopy.Alloc(scratchBytes)
	}
	return r.scratch
}

// detach returns a result that does not share the scratch buffer.
func (r *heldResults) detach(result []byte) []byte {
	if unsafe.SliceData(result) == unsafe.SliceData(r.scratch) {
		return slices.Clone(result)
	}
	return result
}

// ofOthers forgets the results of the running transaction and of those that have ended, and adds up the rest.
func (r *heldResults) ofOthers(running txn.ID, holdsLock func(txn.ID, uint16) bool) (bytes int) {
	r.list = slices.DeleteFunc(r.list, func(h heldResult) bool { return h.id == running || !holdsLock(h.id, h.slot) })
	for _, h := range r.list {
		bytes += h.bytes
	}
	return bytes
}

// replyCopies implements command.Env.ReplyCopies.
func (s *txnStore) replyCopies() int {
	const (
		joined = 2 // as the result of the step, and in the reply to EXEC
		sent   = 3 // as the result of the step, as a message, and in the queue of the connection

		manySlots = 4
	)
	copies := joined
	switch {
	case s.driver.txn.Running().Origin != s.driver.txnOrigin:
		copies = sent
	case s.results.slots == 1: // probably a long write that has restarted as a transaction
		copies = 1
	}
	// Keys in many slots suggest that the other nodes send the coordinator about as much. It cannot refuse that.
	if s.results.slots >= manySlots {
		copies = max(copies, len(s.driver.m.Nodes))
		if s.ctx.Row.Has(command.Write) { // the meter adds a margin only for reads
			copies++
		}
	}
	return copies
}

// holdResult counts a result of the running step. It returns false instead if the step only reads, and its result does
// not fit in addition to those of other transactions.
func (s *txnStore) holdResult(slot uint16, bytes int, readOnly bool) (ok bool) {
	sm, r := s.driver.txn, &s.results
	others := r.ofOthers(sm.Running(), sm.HoldsLock)
	bytes *= s.replyCopies()
	all := (others + bytes) * 3 / 2 // as a coordinator, the node also receives the results of others
	if readOnly && others > 0 && !s.ctx.ReplyFits(all) {
		return false
	}
	r.list = append(r.list, heldResult{sm.Running(), slot, bytes})
	return true
}
