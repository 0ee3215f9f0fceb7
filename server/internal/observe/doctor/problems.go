package doctor

import (
	"slices"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/humanize"
)

// classify returns the check that shows a kind of the status's problems. What an operator may have chosen is a note,
// which leaves the exit code of cachectl doctor at 0.
func classify(kind string) (check, result string) {
	switch kind {
	case client.ProblemLinkCut, client.ProblemLinkSlow, client.ProblemNodeDegraded, client.ProblemReplicaStalled:
		return "links", Problem
	case client.ProblemReplicaMemory, client.ProblemImportMode:
		return "memory", Problem
	case client.ProblemClockSkew:
		return "clocks", Problem
	case client.ProblemPasswordMismatch:
		return "passwords", Problem
	case client.ProblemDiskSlow:
		return "disk", Problem
	case client.ProblemPersistence:
		return "journal", Problem
	case client.ProblemUnevenSlots:
		return "slots", Note
	case client.ProblemZoneQuorum, client.ProblemZoneMissing:
		return "zones", Note
	case client.ProblemSharedMachine:
		return "machines", Problem
	case client.ProblemMachineQuorum:
		return "machines", Note
	}
	return "nodes", Problem
}

// withProblems adds the status's problems to the findings of a check.
func withProblems(found []Finding, f *Facts, check string) []Finding {
	for _, p := range f.Status.Problems {
		if name, result := classify(p.Kind); name == check {
			found = slices.DeleteFunc(found, func(one Finding) bool { return one.Result == OK })
			found = append(found, Finding{Result: result, Nodes: p.Nodes, Text: humanize.Sentence(p.Text), Action: p.Action})
		}
	}
	return found
}
