package driver

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/resp"
)

// batch is a multi-slot batch on its coordinator. Its members become consecutive members of a group.
type batch struct {
	members   []command.BatchMember
	works     []txn.Work
	replies   [][]byte // of the prefix that the last attempt has run
	committed bool
}

// JoinBatch submits the first attempt of a batch for group commit, and retains members and works. works has the work
// of each cross-node member, and nil for one that runs whole on its primary.
func (l *Loop) JoinBatch(r *request.Request, members []command.BatchMember, works []txn.Work) {
	p := &pendingRequest{slots: slices.Clone(r.Slots), batch: &batch{members: members, works: works}}
	whole := make([]wholeWork, len(works))
	for i, w := range works {
		if w != nil {
			setID(w, r.ID.ID)
			continue
		}
		m := &members[i]
		whole[i] = l.driver.newWholeWork(m.Slots, m.Row.Has(command.ReadOnly))
		whole[i].parent, whole[i].index = p, int32(i)
		works[i], m.Slots = &whole[i], whole[i].Slots()
	}
	l.submit(r, p)
}

func setID(w txn.Work, id writeid.ID) {
	if w, ok := w.(IDSetter); ok {
		w.SetID(id)
	}
}

// join returns the batch's reply, given those of a prefix of its members.
func (b *batch) join(replies [][]byte) []byte {
	b.replies = replies
	size := len("*256\r\n")
	for _, reply := range replies {
		size += len(reply)
	}
	w := resp.Writer{B: make([]byte, 0, size)}
	w.Array(len(replies))
	for _, reply := range replies {
		w.Raw(reply)
	}
	return w.B
}

// commit ends the members of the prefix that has committed.
func (b *batch) commit() {
	b.committed = true
	for _, w := range b.works[:len(b.replies)] {
		if w, ok := w.(Ender); ok {
			w.End()
		}
	}
}

// recordBatch records the cross-node members that ran, each with an equal share of the batch's time. A whole member is
// recorded by its primary.
func (l *Loop) recordBatch(p *pendingRequest, took time.Duration) {
	b, member := p.batch, p.r
	for i, reply := range b.replies {
		if !isWhole(b.works[i]) {
			member.Row, member.Raw = b.members[i].Row, b.members[i].Raw
			l.opt.Ran(&member, took/time.Duration(len(b.replies)), reply)
		}
	}
}
