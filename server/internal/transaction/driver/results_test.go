package driver

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/replication/txn"
)

func TestLargeRepliesLimitTransactions(t *testing.T) {
	const budget, now = 5 << 20, time.Minute
	var r recentReplies
	if r.note(100, now); r.exceed(MaxInFlight, budget, now) {
		t.Error("small replies limit the transactions")
	}
	if r.note(1<<20, now); r.exceed(5, budget, now) || !r.exceed(6, budget, now) {
		t.Error("the budget is not for five replies of 1 MB")
	}
	if r.exceed(6, budget, now+time.Second) {
		t.Error("an old reply still limits the transactions")
	}
	if r.note(2*budget, now); r.exceed(0, budget, now) {
		t.Error("the only transaction must wait")
	}
	if !r.note(100, now) {
		t.Error("a reply does not wake the waiting requests")
	}
}

func TestFirstBurstOfTransactionsIsLimited(t *testing.T) {
	const budget, now = 5 << 20, time.Minute
	var r recentReplies
	if r.beginBurst(now); !r.exceed(6, budget, now) {
		t.Error("nothing is known, but any number of transactions may begin")
	}
	for range 30 {
		r.note(100, now)
	}
	if r.beginBurst(now + time.Second/2); r.exceed(MaxInFlight, budget, now+time.Second/2) {
		t.Error("small replies do not end the limit")
	}
	if r.beginBurst(now + time.Second); !r.exceed(6, budget, now+time.Second) {
		t.Error("old replies still count")
	}
}

func TestPeersDoNotStarveLocalTransactions(t *testing.T) {
	const budget, now = 5 << 20, time.Minute
	l := &Loop{inFlight: 6, byOrigin: [2]int{0, 6}}
	l.recent.note(1<<20, now)
	waits := func(hops uint8) bool { return l.recent.exceed(l.competitors(hops), budget, now) }
	if waits(0) || !waits(1) || !waits(2) {
		t.Error("peers have the whole budget, so only they must wait")
	}
	if l.byOrigin = [2]int{3, 3}; !waits(0) || !waits(1) {
		t.Error("both have their half, so both must wait")
	}
}

func TestResultsAreHeldUntilTheirTransactionsEnd(t *testing.T) {
	running, ended, other := txn.ID{Number: 1}, txn.ID{Number: 2}, txn.ID{Number: 3}
	r := heldResults{list: []heldResult{{running, 0, 1}, {ended, 1, 10}, {other, 2, 100}}}
	if got := r.ofOthers(running, func(id txn.ID, _ uint16) bool { return id != ended }); got != 100 || len(r.list) != 1 {
		t.Errorf("%d bytes are held in %v", got, r.list)
	}
}

func TestResultOutlivesScratch(t *testing.T) {
	var r heldResults
	first := r.detach(append(r.buffer(), "first"...))
	if second := r.detach(append(r.buffer(), "second"...)); string(first) != "first" || string(second) != "second" {
		t.Errorf("the results are %q and %q", first, second)
	}
}

func TestLongTransactionDoesNotKeepOutLargeOnes(t *testing.T) {
	const budget, now = 5 << 20, time.Minute
	var h heavyRequests
	long, other := new(pendingRequest), new(pendingRequest)
	long.r.Raw, other.r.Raw = make([]byte, budget+1), make([]byte, budget+1)
	if h.add(long, now); !h.exceed(budget, now) {
		t.Error("a running request does not count")
	}
	if h.exceed(budget, now+time.Second) {
		t.Error("a request that has run for a second still keeps out the others")
	}
	h.add(other, now+time.Second)
	if h.remove(long); !h.exceed(budget, now+time.Second) {
		t.Error("the expired request was subtracted twice")
	}
	if !h.remove(other) || h.exceed(0, now+time.Second) {
		t.Error("the end of a request does not wake the others, or leaves bytes behind")
	}
}
