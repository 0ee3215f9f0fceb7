package control

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// Level atomically loads the highest protocol level that all members support, which is at least 1.
//
// A member that is down counts with its last known level. The level drops only when an older node joins or returns.
// That node gets no lease until all lease holders know the lower level, so it serves no client while it may still
// receive messages that it rejects.
func (n *Plane) Level() int { return max(feature.Baseline, int(n.levels.agreed.Load())) }

// levels tracks the members' protocol levels.
type levels struct {
	agreed atomic.Int32 // the level in the leader's last view, or 0

	sync.Mutex
	byNode map[ring.NodeID]int // from the leader's view or, on the leader, from lease requests
	saved  map[ring.NodeID]int // content of levelsFile

	// On the leader: the announced level, the level before the last decrease, and the Mono time of that decrease.
	announced, before int
	lowered           time.Duration
}

// load reads levelsFile, so that the level of a member that is down survives a full cluster restart.
func (v *levels) load(d *Dir) error {
	v.Lock()
	defer v.Unlock()
	_, err := d.read(levelsFile, &v.saved)
	v.byNode = map[ring.NodeID]int{}
	maps.Copy(v.byNode, v.saved)
	return err
}

// save writes levelsFile if it is out of date.
func (v *levels) save(d *Dir) error {
	v.Lock()
	now := maps.Clone(v.byNode)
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

// record stores a node's reported level on the leader. Level 0 means that the node predates levels.
func (v *levels) record(id ring.NodeID, level int, m *ring.Map) {
	v.Lock()
	defer v.Unlock()
	if len(v.byNode) > 2*ring.MaxNodes {
		maps.DeleteFunc(v.byNode, func(id ring.NodeID, _ int) bool { return m.IndexOf(id) == ring.None })
	}
	v.byNode[id] = max(level, feature.Baseline)
}

// lowest returns the minimum level of m's nodes. It runs on the leader, and may be ahead of Plane.Level.
func (v *levels) lowest(m *ring.Map) int {
	v.Lock()
	defer v.Unlock()
	level := feature.Current
	for i := range m.Nodes {
		level = min(level, max(v.byNode[m.Nodes[i].ID], feature.Baseline))
	}
	return level
}

// becomeLeader assumes that all nodes know the level that the previous leader announced to this one.
func (v *levels) becomeLeader(self ring.NodeID) {
	v.Lock()
	defer v.Unlock()
	v.byNode[self] = feature.Current
	v.announced, v.before = max(feature.Baseline, int(v.agreed.Load())), 0
}

func (v *levels) fillView(w *View) {
	v.Lock()
	defer v.Unlock()
	w.Level = feature.Current
	for id, node := range w.Nodes {
		node.Level = max(v.byNode[id], feature.Baseline)
		w.Nodes[id] = node
		w.Level = min(w.Level, node.Level)
	}
	if w.Level < v.announced {
		v.before, v.lowered = v.announced, Mono()
	}
	v.announced = w.Level
}

// mayServe reports whether a node at level may get a lease, which requires that no lease holder uses a higher level.
func (v *levels) mayServe(level int, lease time.Duration) bool {
	level = max(level, feature.Baseline)
	v.Lock()
	defer v.Unlock()
	return level >= v.announced && (level >= v.before || Mono()-v.lowered > lease)
}

// applyView adopts the levels in w and reports whether they changed. The leader keeps its own, newer per-node levels.
func (v *levels) applyView(w *View, leads bool) (changed bool) {
	changed = v.agreed.Swap(int32(w.Level)) != int32(w.Level)
	v.Lock()
	defer v.Unlock()
	if leads {
		return changed
	}
	now := make(map[ring.NodeID]int, len(w.Nodes))
	for id, node := range w.Nodes {
		if node.Level > 0 {
			now[id] = node.Level
		}
	}
	changed = changed || !maps.Equal(now, v.byNode)
	v.byNode = now
	return changed
}
