package main

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/ringcache/ringcache/ring/control"
)

// members returns the nodes that already belong to the cluster, or will bootstrap it.
func (l *local) members() []*child {
	return slices.DeleteFunc(slices.Clone(l.nodes), func(n *child) bool { return n.fresh })
}

// rejoin restarts, as a new member, a node that exited during startup because it had been removed while stopped. Any
// other exit is an error.
func (l *local) rejoin(dead *child) error {
	if cluster, err := control.ClusterOf(dead.dir); dead.fresh || cluster != "" || err != nil || len(l.members()) == 1 {
		return dead.exitError()
	}
	dead.fresh = true
	l.log.line("local", "node "+dead.port+" was removed from the cluster, and rejoins as a new node")
	return dead.start(l.cfg.exe, l.members(), l.exits)
}

// hint suggests why startup is slow: the directories belong to different clusters, or some members were not started.
func (l *local) hint() (text string) {
	dirs, _ := filepath.Glob(filepath.Join(l.dir, "node-*")) // a malformed pattern only means no hint
	ours, _ := control.ClusterOf(l.members()[0].dir)
	for _, dir := range dirs {
		cluster, err := control.ClusterOf(dir)
		started := slices.ContainsFunc(l.nodes, func(n *child) bool { return n.dir == dir })
		switch {
		case err != nil || cluster == "" || ours == "":
		case started && cluster != ours:
			text += fmt.Sprintf("; %s belongs to another cluster, and may hold its keys: move it out of %s to let its node join this one", dir, l.dir)
		case !started && cluster == ours:
			text += fmt.Sprintf("; the cluster also has %s, which may be needed for a quorum: raise --nodes to start it", filepath.Base(dir))
		}
	}
	return text
}
