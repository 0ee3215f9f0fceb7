package control

import (
	"context"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
)

// keyReport is what a node says of its keys with each request for a lease. The names tell nothing of the keys.
type keyReport struct {
	Password bool   `json:"password,omitempty"` // it has one
	Key      string `json:"key,omitempty"`
	Next     string `json:"next,omitempty"`
	Exposed  string `json:"exposed,omitempty"`
}

func (k *keeper) keyReport() *keyReport {
	if !k.guarded() {
		return nil
	}
	s := k.n.dir.keys.now()
	return &keyReport{Password: k.n.dir.keys.HasPassword(), Key: keyName(s.Key), Next: keyName(s.Next), Exposed: s.Exposed}
}

// lacks reports whether a key has a name and the node has not got it.
func (r *keyReport) lacks(name string) bool { return name != "" && name != r.Key && name != r.Next }

// keyWord is what the leader says about the keys: their names.
type keyWord struct {
	Key  string `json:"key,omitempty"`
	Next string `json:"next,omitempty"`
}

// keeper leads the members from one key to the next, or follows the leader there. Each change is written to the disk, so
// it runs on its own goroutine, and no lease waits for it.
type keeper struct {
	n    *Plane
	wake chan struct{} // capacity 1: there may be something to do

	sync.Mutex
	said   map[ring.NodeID]keyReport // on the leader: what nodes have said since it leads
	word   keyWord                   // of another leader, the last one
	leader ring.NodeID
}

// begin is called when this node begins to lead.
func (k *keeper) begin() {
	k.Lock()
	defer k.Unlock()
	k.said = map[ring.NodeID]keyReport{}
}

// hearKeys takes a node's report on the leader, and returns what the node has to know.
func (k *keeper) hearKeys(from ring.NodeID, r *keyReport) *keyWord {
	if !k.guarded() {
		return nil
	}
	if r == nil {
		r = &keyReport{} // the node speaks protocol level 1
	}
	k.Lock()
	was, heard := k.said[from]
	if k.said != nil {
		k.said[from] = *r
	}
	k.Unlock()
	if !heard || was != *r {
		signal(k.wake)
	}
	s := k.n.dir.keys.now()
	return &keyWord{Key: keyName(s.Key), Next: keyName(s.Next)}
}

// learnKeys takes the leader's word.
func (k *keeper) learnKeys(w *keyWord, leader ring.NodeID) {
	if w == nil || !k.guarded() || leader == k.n.Self() {
		return
	}
	k.Lock()
	k.word, k.leader = *w, leader
	k.Unlock()
	if has := k.keyReport(); has.lacks(w.Next) || has.Key != w.Key {
		signal(k.wake)
	}
}

// keepKeys does whatever has to be done about the members' keys, again and again.
func (k *keeper) keepKeys(ctx context.Context) {
	rounds, regular := clock.Rounds(k.n.cfg.NodeTimeout)
	defer regular.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-k.wake:
		case <-rounds: // a member may have been removed
		}
		var err error
		if k.n.lead.Load() != nil {
			err = k.stepKeys()
		} else {
			err = k.followKeys(ctx)
		}
		if err == nil {
			continue
		}
		k.n.log.Debug("the members' keys", "err", err)
		select {
		case <-ctx.Done():
		case <-time.After(fetchEvery):
		}
	}
}

// stepKeys does the next step on the leader, if all members are ready for it.
func (k *keeper) stepKeys() error {
	now, m := k.n.dir.keys.now(), k.n.Map()
	if !k.guarded() || m.Epoch == 0 {
		return nil
	}
	ready, have, exposed := true, len(now.Next) > 0, now.Exposed
	k.Lock()
	for i := range m.Nodes {
		s, heard := k.said[m.Nodes[i].ID]
		ready = ready && heard && s.Password
		have = have && heard && !s.lacks(keyName(now.Next))
		if heard && s.Exposed != "" && s.Exposed == keyName(now.Key) {
			exposed = s.Exposed
		}
	}
	k.Unlock()
	err := k.n.dir.keys.change(func(s *keyState) {
		if exposed != "" {
			s.Exposed = exposed
		}
		switch {
		case !ready:
		case have:
			*s = keyState{Key: now.Next}
		case len(s.Next) == 0 && (len(s.Key) == 0 || s.Exposed == keyName(s.Key)):
			s.Next = newKey()
		}
	})
	if err == nil && len(now.Key) == 0 && len(k.n.dir.keys.now().Key) > 0 {
		k.n.log.Info("the password protects the bus from now on: all members have a key")
	}
	return err
}

// followKeys goes by the leader's last word.
func (k *keeper) followKeys(ctx context.Context) error {
	k.Lock()
	w, leader := k.word, k.leader
	k.Unlock()
	err := k.n.dir.keys.change(func(s *keyState) {
		if w.Key != "" && w.Key == keyName(s.Next) {
			*s = keyState{Key: s.Next}
		}
	})
	has := k.keyReport()
	// Whose key is to be the next one by that word has heard more than the leader.
	if err != nil || has == nil || !has.Password || !has.lacks(w.Next) && (!has.lacks(w.Key) || w.Next != "" && w.Next == has.Key) {
		return err
	}
	return k.fetchKeys(ctx, leader)
}
