package controller

import (
	"time"

	"github.com/ringcache/ringcache/ring"
)

// Silence does not tell a dead node from an unreachable one. So a slot whose members are all silent restarts empty only
// if the settings say that its keys are disposable, or that those members are gone for good. Otherwise it waits for one
// of them, or for an operator.

const (
	// DefaultLostSlotsAfter is how long the slots of a cache that may evict any key wait for a silent node. A restart
	// from journals waits as long for a node whose slots others have too.
	DefaultLostSlotsAfter = 30 * time.Second
	// answeringLostAfter replaces DefaultLostSlotsAfter for a node that is known to be running.
	answeringLostAfter = 10 * time.Minute
)

// disposable reports whether slots may restart empty although the silent node m may still have their keys.
func (p *pass) disposable(m ring.Index) bool {
	f := &p.nodes[m]
	if !f.silenceJudged {
		f.silenceJudged, f.disposable = true, f.state == StateDown && p.silentTooLong(&p.Map.Nodes[m], p.Now-f.lastSeen)
	}
	return f.disposable
}

func (p *pass) silentTooLong(n *ring.Node, silent time.Duration) bool {
	switch {
	case p.appendOnly(), p.AutoRecover: // a recovery comes no later, and looks for stale copies first
		return false
	case !p.LostSlotsAuto:
		return p.LostSlotsAfter >= 0 && silent > p.LostSlotsAfter
	case silent <= p.LostSlotsAfter:
		return false
	case p.answers(n.ID):
		return p.evictsAnyKey() && silent > answeringLostAfter
	case p.AutoRemoveAfter > 0 && silent >= p.AutoRemoveAfter:
		return true
	}
	by := p.endpointTakenBy(n)
	return p.evictsAnyKey() || by != "" && p.Now-p.Nodes[by].FirstRequest > p.LostSlotsAfter
}

// evictsAnyKey reports whether every node that has named its eviction policy may evict any key.
func (p *pass) evictsAnyKey() (evicts bool) {
	for i := range p.nodes {
		if r := p.nodes[i].report; r.EvictsAnyKey != nil {
			if evicts = *r.EvictsAnyKey; !evicts {
				break
			}
		}
	}
	return evicts
}
