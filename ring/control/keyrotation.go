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

func (k *keyManager) keyReport() *keyReport {
	if !k.enabled() {
		return nil
	}
	s := k.plane.dir.keys.current()
	return &keyReport{Password: k.plane.dir.keys.HasPassword(), Key: keyFingerprint(s.Key), Next: keyFingerprint(s.Next), Exposed: s.Exposed}
}

// lacks reports whether the node is missing the key with that fingerprint. It returns false for "".
func (r *keyReport) lacks(name string) bool { return name != "" && name != r.Key && name != r.Next }

// leaderKeys carries the fingerprints of the leader's bus keys in each lease reply.
type leaderKeys struct {
	Key  string `json:"key,omitempty"`
	Next string `json:"next,omitempty"`
}

// keyManager rotates the bus key on the leader, and follows the rotation on other nodes. It has its own goroutine, so
// that leases never wait for its disk writes.
type keyManager struct {
	plane *Plane
	wake  chan struct{} // wakes run; capacity 1

	sync.Mutex
	reports   map[ring.NodeID]keyReport // on the leader: each node's latest report in this term
	announced leaderKeys                // on a follower: the leader's latest keys
	leader    ring.NodeID
}

func (k *keyManager) becomeLeader() {
	k.Lock()
	defer k.Unlock()
	k.reports = map[ring.NodeID]keyReport{}
}

// recordReport stores a node's key report on the leader, and returns the leader's fingerprints.
func (k *keyManager) recordReport(from ring.NodeID, r *keyReport) *leaderKeys {
	if !k.enabled() {
		return nil
	}
	if r == nil {
		r = &keyReport{} // the node uses no bus keys, for example at protocol level 1
	}
	k.Lock()
	was, heard := k.reports[from]
	if k.reports != nil {
		k.reports[from] = *r
	}
	k.Unlock()
	if !heard || was != *r {
		signal(k.wake)
	}
	s := k.plane.dir.keys.current()
	return &leaderKeys{Key: keyFingerprint(s.Key), Next: keyFingerprint(s.Next)}
}

func (k *keyManager) recordLeaderKeys(w *leaderKeys, leader ring.NodeID) {
	if w == nil || !k.enabled() || leader == k.plane.Self() {
		return
	}
	k.Lock()
	k.announced, k.leader = *w, leader
	k.Unlock()
	if has := k.keyReport(); has.lacks(w.Next) || has.Key != w.Key {
		signal(k.wake)
	}
}

func (k *keyManager) run(ctx context.Context) {
	rounds, regular := clock.NewTicker(k.plane.cfg.NodeTimeout)
	defer regular.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-k.wake:
		case <-rounds: // recheck periodically: the member that blocked a rotation may have been removed
		}
		var err error
		if k.plane.lead.Load() != nil {
			err = k.advanceRotation()
		} else {
			err = k.syncWithLeader(ctx)
		}
		if err == nil {
			continue
		}
		k.plane.log.Debug("could not update the bus keys", "err", err)
		select {
		case <-ctx.Done():
		case <-time.After(fetchEvery):
		}
	}
}

// advanceRotation creates or activates the next key, once all members are ready. It runs on the leader.
func (k *keyManager) advanceRotation() error {
	now, m := k.plane.dir.keys.current(), k.plane.Map()
	if !k.enabled() || m.Epoch == 0 {
		return nil
	}
	ready, have, exposed := true, len(now.Next) > 0, now.Exposed
	k.Lock()
	for i := range m.Nodes {
		s, heard := k.reports[m.Nodes[i].ID]
		ready = ready && heard && s.Password
		have = have && heard && !s.lacks(keyFingerprint(now.Next))
		if heard && s.Exposed != "" && s.Exposed == keyFingerprint(now.Key) {
			exposed = s.Exposed
		}
	}
	k.Unlock()
	err := k.plane.dir.keys.change(func(s *keyState) {
		if exposed != "" {
			s.Exposed = exposed
		}
		switch {
		case !ready:
		case have:
			*s = keyState{Key: now.Next}
		case len(s.Next) == 0 && (len(s.Key) == 0 || s.Exposed == keyFingerprint(s.Key)):
			s.Next = newKey()
		}
	})
	if err == nil && len(now.Key) == 0 && len(k.plane.dir.keys.current().Key) > 0 {
		k.plane.log.Info("the bus now requires password authentication: all members have a key")
	}
	return err
}

// syncWithLeader activates or fetches the keys that the leader last announced.
func (k *keyManager) syncWithLeader(ctx context.Context) error {
	k.Lock()
	w, leader := k.announced, k.leader
	k.Unlock()
	err := k.plane.dir.keys.change(func(s *keyState) {
		if w.Key != "" && w.Key == keyFingerprint(s.Next) {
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
