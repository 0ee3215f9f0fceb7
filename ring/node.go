package ring

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
)

// NodeID is a node's persistent ID: 40 lower-case hex digits, stored in its data directory.
type NodeID string

// nodeIDBytes is the length of a NodeID before it is written as hex.
const nodeIDBytes = 20

// NewNodeID returns a random ID. The process crashes if the system has no source of randomness.
func NewNodeID() NodeID {
	var raw [nodeIDBytes]byte
	rand.Read(raw[:]) // never returns an error, see crypto/rand
	return NodeID(hex.EncodeToString(raw[:]))
}

// Valid reports whether id has the form that NewNodeID gives.
func (id NodeID) Valid() bool {
	if len(id) != 2*nodeIDBytes {
		return false
	}
	for i := range len(id) {
		if c := id[i]; (c < '0' || c > '9') && (c < 'a' || c > 'f') {
			return false
		}
	}
	return true
}

// Short returns the first eight digits, for logs and tables.
func (id NodeID) Short() string { return string(id[:min(8, len(id))]) }

// Index is a node's position in [Map.Nodes]. It is valid only for that map.
type Index int16

// None is the Index of no node.
const None Index = -1

// Node is a member of the cluster as the map knows it.
type Node struct {
	ID       NodeID
	Addr     string // client host:port
	Bus      string // cluster bus host:port
	Weight   int    // relative share of primary slots, 0..MaxWeight; 0 is a standby with replicas only
	Zone     string // failure domain; "" is a zone like any other
	Draining bool   // the node is being emptied and gets no slots

	// Incarnation increases with each start of the node. Data lives in memory, so the map's slot assignments hold only
	// for this incarnation. It is 0 in maps from older versions.
	Incarnation uint64
}

// ErrNode is wrapped by all errors from Node.Validate.
var ErrNode = errors.New("invalid node")

// Validate checks the fields of n alone.
func (n *Node) Validate() error {
	switch {
	case !n.ID.Valid():
		return fmt.Errorf("%w: id %.60q is not 40 lower-case hex digits", ErrNode, string(n.ID))
	case n.Addr == "":
		return fmt.Errorf("%w: %s has no address", ErrNode, n.ID.Short())
	case !printable(n.Addr, MaxAddr):
		return fmt.Errorf("%w: %s: bad address %.300q", ErrNode, n.ID.Short(), n.Addr)
	case !printable(n.Bus, MaxAddr):
		return fmt.Errorf("%w: %s: bad bus address %.300q", ErrNode, n.ID.Short(), n.Bus)
	case n.Weight < 0 || n.Weight > MaxWeight:
		return fmt.Errorf("%w: %s: weight %d is not in 0..%d", ErrNode, n.ID.Short(), n.Weight, MaxWeight)
	case !printable(n.Zone, MaxZone):
		return fmt.Errorf("%w: %s: bad zone %.100q", ErrNode, n.ID.Short(), n.Zone)
	}
	return nil
}

// printable reports whether s has at most limit bytes, all visible ASCII. These strings appear in text replies, where a
// space or line break could forge a field.
func printable(s string, limit int) bool {
	return len(s) <= limit && strings.IndexFunc(s, func(r rune) bool { return r <= ' ' || r > '~' }) < 0
}

// Member is a node as [Place] sees it.
type Member struct {
	ID     NodeID
	Weight int
	Zone   string
}
