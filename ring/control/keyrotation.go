package control

import (
	"context"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
)

// keyReport carries the fingerprints of a node's bus keys in each lease request.
type keyReport struct {
	Password bool   `json:"password,omitempty"` // the node has a client password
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

// lacks reports whether the node is missing the key with that fingerprint. It returns false for "".
func (r *keyReport) lacks(name string) bool { return name != "" && name != r.Key && name != r.Next }

// leaderKeys carries the fingerprints of the leader's bus keys in each lease reply.
type keyWord struct {
	Key  string `json:"key,omitempty"`
	Next string `json:"next,omitempty"`
}

// keyManager rotates the bus key on the leader, and follows the rotation on other nodes. It has its own goroutine, so
// that leases never wait for its disk writes.
type keeper struct {
	n    *Plane
	wake chan struct{} // capacity 1

	sync.Mutex
	said   map[ring.NodeID]keyReport // on the leader: each node's latest report in this term
	word   keyWord                   // on a follower: the leader's latest keys
	leader ring.NodeID
}

func (k *keeper) begin() {
	k.Lock()
	defer k.Unlock()
	k.said = map[ring.NodeID]keyReport{}
}

// recordReport stores a node's key report on the leader, and returns the leader's fingerprints.
func (k *keeper) hearKeys(from ring.NodeID, r *keyReport) *keyWord {
	if !k.guarded() {
		return nil
	}
	if r == nil {
		r = &keyReport{} // the node is at protocol level 1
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
		k.n.log.Debug("updating the bus keys", "err", err)
		select {
		case <-ctx.Done():
		case <-time.After(fetchEvery):
		}
	}
}

// advanceRotation creates or activates the next key, once all members are ready. It runs on the leader.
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

// syncWithLeader activates or fetches the keys that the leader last announced.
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
	// A node that already uses the leader's next key is ahead of the leader, and fetches nothing.
	if err != nil || has == nil || !has.Password || !has.lacks(w.Next) && (!has.lacks(w.Key) || w.Next != "" && w.Next == has.Key) {
		return err
	}
	return k.fetchKeys(ctx, leader)
}
