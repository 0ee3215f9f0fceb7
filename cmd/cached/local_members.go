package main

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/ringcache/ringcache/ring/control"
)

// Which nodes of a local cluster belong to it, by their directories.

// members are the nodes that belong to the cluster already, or will found it.
func (l *local) members() []*child {
	return slices.DeleteFunc(slices.Clone(l.nodes), func(n *child) bool { return n.fresh })
}

// rejoin lets a node join again if it ended during the start because the cluster had removed it. That happens if the node
// was stopped before it heard of its removal. If it ended for another reason, the start fails.
func (l *local) rejoin(dead *child) error {
	if cluster, err := control.ClusterOf(dead.dir); dead.fresh || cluster != "" || err != nil || len(l.members()) == 1 {
		return dead.obituary()
	}
	dead.fresh = true
	l.log.line("local", "node "+dead.port+" joins anew")
	return dead.start(l.cfg.exe, l.members(), l.deaths)
}

// hint says what may be wrong if a start takes long: the nodes may belong to several clusters, or too few of them are
// there.
func (l *local) hint() (text string) {
	dirs, _ := filepath.Glob(filepath.Join(l.dir, "node-*")) // where the name of the directory is no pattern there is no hint
	ours, _ := control.ClusterOf(l.members()[0].dir)
	for _, dir := range dirs {
		cluster, err := control.ClusterOf(dir)
		started := slices.ContainsFunc(l.nodes, func(n *child) bool { return n.dir == dir })
		switch {
		case err != nil || cluster == "" || ours == "":
		case started && cluster != ours:
			text += fmt.Sprintf("; %s is of another cluster: without that directory its node joins this one", dir)
		case !started && cluster == ours:
			text += fmt.Sprintf("; the cluster also has %s, which may be needed: --nodes starts more", filepath.Base(dir))
		}
	}
	return text
}
