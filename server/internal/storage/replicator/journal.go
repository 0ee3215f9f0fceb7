package replicator

import (
	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

// Journal returns Options.Journal.
func (rep *Replicator) Journal() *journal.Journal { return rep.opt.Journal }

// JournalFailed reports whether the node has a journal that lacks recent writes.
func (rep *Replicator) JournalFailed() bool {
	return rep.opt.Journal != nil && rep.opt.Journal.State() == journal.Failed
}

func (rep *Replicator) repliesNeedDisk() bool {
	return rep.opt.Journal != nil && rep.opt.Journal.Policy() == journal.Always
}

func (rep *Replicator) flushJournal() {
	if rep.opt.Journal != nil {
		rep.opt.Journal.Flush()
	}
}

// JournalChanged makes the event loops release what has waited for the journal. It does not block.
func (rep *Replicator) JournalChanged() {
	for _, l := range rep.loops {
		if l.journalPosted.CompareAndSwap(false, true) && !l.ev.Post(l.journalChanged) {
			l.journalPosted.Store(false)
		}
	}
}

func (l *Loop) onJournal() {
	l.journalPosted.Store(false)
	for in := range l.inStreams {
		in.reportSynced()
		in.reportBackpressure()
	}
	if l.throttled && !l.rep.holdsWrites() {
		l.throttled, l.retryThrottled = false, true
	}
	l.acked()
}
