package control

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// Level is the protocol level that every member of the cluster speaks, 1 at least. It costs an atomic load.
//
// A member that is down counts with the level that it spoke last. The level goes down only when a node with a lower one
// joins or comes back. That node gets no lease before all nodes that have one know the new level. It may refuse what was
// sent to it before that, but it serves nobody yet.
func (n *Plane) Level() int { return max(feature.Baseline, int(n.levels.agreed.Load())) }

// levels is what a node knows of the levels of members.
type levels struct {
	agreed atomic.Int32 // what the leader said last; 0 nothing

	sync.Mutex
	of    map[ring.NodeID]int // by what the leader said last, and on the leader by what the nodes say
	saved map[ring.NodeID]int // what the levels file has

	// On the leader: what it tells all, what it told before that was lower than now, and the time on Mono of that change.
	told, before int
	lowered      time.Duration
}

// load begins with what the levels file has, so that a member that is down counts with its own level after all nodes were off, too.
func (v *levels) load(d *Dir) error {
	v.Lock()
	defer v.Unlock()
	_, err := d.read(levelsFile, &v.saved)
	v.of = map[ring.NodeID]int{}
	maps.Copy(v.of, v.saved)
	return err
}

// save writes the levels file where it has become untrue.
func (v *levels) save(d *Dir) error {
	v.Lock()
	now := maps.Clone(v.of)
	same := maps.Equal(now, v.saved)
	v.Unlock()
	if same {
		return nil
	}
	err := d.write(levelsFile, now)
	if err == nil {
		v.Lock()
		v.saved = now
		v.Unlock()
	}
	return err
}

// hear notes on the leader what a node says of itself; 0 is a node that knows of no levels. m is the map.
func (v *levels) hear(id ring.NodeID, level int, m *ring.Map) {
	v.Lock()
	defer v.Unlock()
	if len(v.of) > 2*ring.MaxNodes {
		maps.DeleteFunc(v.of, func(id ring.NodeID, _ int) bool { return m.IndexOf(id) == ring.None })
	}
	v.of[id] = max(level, feature.Baseline)
}

// lowest is the level that all nodes of a map speak, on the leader, which hears it first. Level follows when the others have been told.
func (v *levels) lowest(m *ring.Map) int {
	v.Lock()
	defer v.Unlock()
	level := feature.Current
	for i := range m.Nodes {
		level = min(level, max(v.of[m.Nodes[i].ID], feature.Baseline))
	}
	return level
}

// begin is called when this node begins to lead: the others have heard what it has heard itself.
func (v *levels) begin(self ring.NodeID) {
	v.Lock()
	defer v.Unlock()
	v.of[self] = feature.Current
	v.told, v.before = max(feature.Baseline, int(v.agreed.Load())), 0
}

// tell writes the levels of the map's nodes into the leader's word on the cluster.
func (v *levels) tell(w *View) {
	v.Lock()
	defer v.Unlock()
	w.Level = feature.Current
	for id, node := range w.Nodes {
		node.Level = max(v.of[id], feature.Baseline)
		w.Nodes[id] = node
		w.Level = min(w.Level, node.Level)
	}
	if w.Level < v.told {
		v.before, v.lowered = v.told, Mono()
	}
	v.told = w.Level
}

// mayServe reports, on the leader, whether a node with that level may have a lease: only when every node that has one goes
// by a level that this node speaks. lease is how long one lasts.
func (v *levels) mayServe(level int, lease time.Duration) bool {
	level = max(level, feature.Baseline)
	v.Lock()
	defer v.Unlock()
	return level >= v.told && (level >= v.before || Mono()-v.lowered > lease)
}

// learn takes the leader's word over and reports whether it is new. leads says that this node is the leader itself, who knows better.
func (v *levels) learn(w *View, leads bool) (news bool) {
	news = v.agreed.Swap(int32(w.Level)) != int32(w.Level)
	v.Lock()
	defer v.Unlock()
	if leads {
		return news
	}
	now := make(map[ring.NodeID]int, len(w.Nodes))
	for id, node := range w.Nodes {
		if node.Level > 0 {
			now[id] = node.Level
		}
	}
	news = news || !maps.Equal(now, v.of)
	v.of = now
	return news
}
