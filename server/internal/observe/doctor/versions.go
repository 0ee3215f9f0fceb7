package doctor

import (
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

func versions(f *Facts) []Finding {
	return slices.Concat(mixedVersions(f), deadOldMembers(f), downgrade(f))
}

// deadOldMembers looks for dead members that keep the cluster below the protocol level of all others.
func deadOldMembers(f *Facts) (list []Finding) {
	var live []int
	for i := range f.Status.Nodes {
		if n := &f.Status.Nodes[i]; n.State != client.StateDown {
			live = append(live, n.Level)
		}
	}
	if len(live) == 0 {
		return nil
	}
	possible := slices.Min(live)
	for i := range f.Status.Nodes {
		if n := &f.Status.Nodes[i]; n.Level > 0 && n.Level < possible {
			list = append(list, Finding{
				Result: Problem, Nodes: []string{n.Addr},
				Text:   fmt.Sprintf("This dead member holds the protocol level at %d instead of %d, so newer features stay off.", n.Level, possible),
				Action: fmt.Sprintf("Upgrade and start the node, or run `cachectl remove %s`.", ring.NodeID(n.ID).Short()),
			})
		}
	}
	return list
}

func mixedVersions(f *Facts) []Finding {
	by := map[string][]string{}
	for i := range f.Nodes {
		by[f.Nodes[i].Version] = append(by[f.Nodes[i].Version], f.Nodes[i].Addr)
	}
	if len(f.Older) > 0 {
		by["an older version"] = f.Older
	}
	if len(by) < 2 {
		return nil
	}
	return []Finding{{
		Result: Problem, Text: "Nodes run different versions: " + listGroups(by) + ".",
		Action: "Finish the upgrade. New features become available once every node is upgraded.",
	}}
}

// downgrade checks that the cluster could return to the release that preserve-downgrade names.
func downgrade(f *Facts) []Finding {
	release, level := f.Status.PreserveDowngrade, feature.OfRelease(f.Status.PreserveDowngrade)
	if release == "" {
		return nil
	}
	const turnOff = "run `CONFIG SET preserve-downgrade no`."
	if why := f.Status.DowngradeObstacle; why != "" {
		return []Finding{{
			Result: Problem, Text: fmt.Sprintf("preserve-downgrade has no effect: the cluster cannot return to %s, because %s.", release, why),
			Action: "Undo that if you can. Otherwise " + turnOff,
		}}
	}
	held := Finding{
		Result: Note, Text: fmt.Sprintf("The protocol level is held for a downgrade to %s, so newer features are off.", release),
		Action: "Once the upgrade has proved itself, " + turnOff,
	}
	compressed := f.checkNodes(Problem, "Enlarge the disk. The node then compacts its journal into plain blocks.", func(n *Node) string {
		return textIf(n.JournalCompressed && level < feature.JournalCompression, "The journal is compressed, so %s cannot read it.", release)
	})
	return append([]Finding{held}, compressed...)
}
