package clustertest

import (
	"strings"

	"github.com/ringcache/ringcache/internal/config"
)

// password finds the --requirepass or --requirepass-file among the node's flags.
func (n *Node) password() string {
	for i, a := range n.args {
		if a == "--requirepass" && i+1 < len(n.args) {
			return n.args[i+1]
		}
		if p, ok := strings.CutPrefix(a, "--requirepass="); ok {
			return p
		}
		if path, ok := strings.CutPrefix(a, "--requirepass-file="); ok {
			p, _ := config.ReadSecret(path) // without it, the node rejects the test
			return p
		}
	}
	return ""
}
