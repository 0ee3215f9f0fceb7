package control

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// Level atomically loads the highest protocol level that all members support and preserve-downgrade allows.
// It is at least 1.
//
// A member that is down counts with its last known level. The level drops when that setting is turned on, and when an
// older node joins or returns. That node gets no lease until all lease holders know the lower level, so it serves no
// client while it may still receive messages that it rejects.
func (pl *Plane) Level() int { return max(feature.Baseline, int(pl.levels.agreed.Load())) }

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
func (lv *levels) load(d *Dir) error {
	lv.Lock()
	defer lv.Unlock()
	_, err := d.read(levelsFile, &lv.saved)
	lv.byNode = map[ring.NodeID]int{}
	maps.Copy(lv.byNode, lv.saved)
	return err
}

// save writes levelsFile if it is out of date.
func (lv *levels) save(d *Dir) error {
	lv.Lock()
	now := maps.Clone(lv.byNode)
	same := maps.Equal(now, lv.saved)
	lv.Unlock()
	if same {
		return nil
	}
	err := d.write(levelsFile, now)
	if err == nil {
		lv.Lock()
		lv.saved = now
		lv.Unlock()
	}
	return err
}

// record stores a node's reported level on the leader. Level 0 means that the node predates levels.
func (lv *levels) record(id ring.NodeID, level int, m *ring.Map) {
	lv.Lock()
	defer lv.Unlock()
	if len(lv.byNode) > 2*ring.MaxNodes {
		maps.DeleteFunc(lv.byNode, func(id ring.NodeID, _ int) bool { return m.IndexOf(id) == ring.None })
	}
	lv.byNode[id] = max(level, feature.Baseline)
}

// lowest returns the minimum level of m's nodes. It runs on the leader.
func (lv *levels) lowest(m *ring.Map) int {
	lv.Lock()
	defer lv.Unlock()
	level := feature.Current
	for i := range m.Nodes {
		level = min(level, max(lv.byNode[m.Nodes[i].ID], feature.Baseline))
	}
	return level
}

// becomeLeader assumes that all nodes know the level that the previous leader announced to this one.
func (lv *levels) becomeLeader(self ring.NodeID) {
	lv.Lock()
	defer lv.Unlock()
	lv.byNode[self] = feature.Current
	lv.announced, lv.before = max(feature.Baseline, int(lv.agreed.Load())), 0
}

// fillView announces the lowest level of w's nodes, but at most limit.
func (lv *levels) fillView(w *View, limit int) {
	lv.Lock()
	defer lv.Unlock()
	w.Level = limit
	for id, node := range w.Nodes {
		node.Level = max(lv.byNode[id], feature.Baseline)
		w.Nodes[id] = node
		w.Level = min(w.Level, node.Level)
	}
	if w.Level < lv.announced {
		lv.before, lv.lowered = lv.announced, Mono()
	}
	lv.announced = w.Level
}

// mayServe reports whether a node at level may get a lease, which requires that no lease holder uses a higher level.
func (lv *levels) mayServe(level int, lease time.Duration) bool {
	level = max(level, feature.Baseline)
	lv.Lock()
	defer lv.Unlock()
	return level >= lv.announced && (level >= lv.before || Mono()-lv.lowered > lease)
}

// applyView adopts the levels in w and reports whether they changed. The leader keeps its own, newer per-node levels.
func (lv *levels) applyView(w *View, leads bool) (changed bool) {
	changed = lv.agreed.Swap(int32(w.Level)) != int32(w.Level)
	lv.Lock()
	defer lv.Unlock()
	if leads {
		return changed
	}
	now := make(map[ring.NodeID]int, len(w.Nodes))
	for id, node := range w.Nodes {
		if node.Level > 0 {
			now[id] = node.Level
		}
	}
	changed = changed || !maps.Equal(now, lv.byNode)
	lv.byNode = now
	return changed
}
