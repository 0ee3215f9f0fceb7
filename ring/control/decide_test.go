package control

import (
	"strings"

	"github.com/ringcache/ringcache/ring"
)

// id converts a one-letter name to a node ID.
func id(name string) ring.NodeID { return ring.NodeID(strings.Repeat(name, 40)) }
