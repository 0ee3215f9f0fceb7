package doctor

import (
	"fmt"
	"slices"
	"time"
)

// Remaining lifetimes at which a certificate gets a note, and becomes a problem.
const (
	expiryNote    = 30 * 24 * time.Hour
	expiryProblem = 7 * 24 * time.Hour
)

func tlsText(f *Facts) string {
	if slices.ContainsFunc(f.Nodes, func(n Node) bool { return len(n.TLS.Certificates) > 0 }) {
		return "No TLS certificate expires within 30 days."
	}
	return "TLS is off: keys and passwords cross the network in plain text."
}

func certificates(f *Facts) []Finding {
	list := f.checkNodes(Problem, "Fix the files before the node restarts. The previous certificates stay in use until then.", func(n *Node) string {
		return textIf(n.TLS.ReloadError != "", "Cannot reload the TLS certificates: %s.", n.TLS.ReloadError)
	})
	for i := range f.Nodes {
		for _, c := range f.Nodes[i].TLS.Certificates {
			result, verb := Problem, "expires"
			switch left := c.NotAfter.Sub(f.Now); {
			case left > expiryNote:
				continue
			case left > expiryProblem:
				result = Note
			case left < 0:
				verb = "expired"
			}
			text := fmt.Sprintf("A TLS certificate (%s) %s on %s UTC.", c.Role, verb, c.NotAfter.UTC().Format(time.DateTime))
			list = addFinding(list, result, f.Nodes[i].Addr, text, "Replace the files. The node reloads them within 10 seconds.")
		}
	}
	return append(list, busSecurity(f)...)
}

func busSecurity(f *Facts) (list []Finding) {
	for i := range f.Status.Nodes {
		n := &f.Status.Nodes[i]
		if n.Bus == nil {
			continue
		}
		list = addFinding(list, Problem, n.Addr, textIf(n.Bus.Error != "", "The cluster bus reports: %s.", n.Bus.Error), "Check the node's secret and certificate files.")
		list = addFinding(list, Note, n.Addr, textIf(n.Bus.WaitingFor != "", "The CA rotation is waiting for %s.", n.Bus.WaitingFor), "Give every node the new certificate files.")
		list = addFinding(list, Note, n.Addr, textIf(len(n.Bus.Secrets) > 1, "More than one cluster secret is accepted."), "Finish the rotation by removing the old secret.")
		list = addFinding(list, Note, n.Addr, textIf(n.Bus.TLS == "optional", "The cluster bus still accepts plain connections."), "Once no node has tls-cluster no, set it to yes.")
	}
	return list
}
