package ring

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/buraksezer/consistent"
)

// Each slot's preferred primary comes from consistent hashing with bounded loads (Mirrokni, Thorup, Zadimoghaddam,
// https://arxiv.org/abs/1608.01350). It depends only on the set of members, so all nodes compute the same result, and
// adding a member changes little. A node of weight w appears as w ring members.
//
// The ring assigns runs of adjacent slots, so a node may be one run off its share, which Target corrects. Replicas are
// placed in replicas.go, because the library's GetClosestN gives all of a node's slots the same successor.

const (
	// ringLoad caps a member's runs at this multiple of the mean. A higher value left nodes up to 1/6 off their share.
	ringLoad = 1.0

	// maxRingMembers is the total above which weights are scaled down, because building the ring takes quadratic time.
	maxRingMembers = 1024
)

// pointsOf returns the number of virtual nodes per ring member. More make the ring more stable, and fewer make it
// faster to build. The value changes rarely, because a change moves most slots.
func pointsOf(members int) int {
	switch {
	case members <= 256:
		return 50
	default:
		return 16
	}
}

// runsPerMember is the minimum average number of slot runs per ring member.
const runsPerMember = 8

// runLength returns how many adjacent slots the ring assigns as one unit.
func runLength(members int) int {
	run := Slots / 2
	for run > 1 && Slots/run < members*runsPerMember {
		run /= 2
	}
	return run
}

// Placement is the hash ring's preferred primary for each slot.
type Placement struct {
	Members []Member     // sorted by ID
	Primary [Slots]Index // indexes into Members
}

// ErrPlace is wrapped by all errors from Place and Target.
var ErrPlace = errors.New("cannot place slots")

// Place computes each slot's preferred primary, independent of the order of members. It requires 1 to MaxNodes valid,
// distinct members.
func Place(members []Member) (*Placement, error) {
	switch {
	case len(members) == 0:
		return nil, fmt.Errorf("%w: no members", ErrPlace)
	case len(members) > MaxNodes:
		return nil, fmt.Errorf("%w: %d members, at most %d", ErrPlace, len(members), MaxNodes)
	}
	p := &Placement{Members: slices.Clone(members)}
	slices.SortFunc(p.Members, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	for i, m := range p.Members {
		if m.ID == "" || m.Weight < 0 || m.Weight > MaxWeight {
			return nil, fmt.Errorf("%w: member %.60q of weight %d", ErrPlace, string(m.ID), m.Weight)
		}
		if i > 0 && p.Members[i-1].ID == m.ID {
			return nil, fmt.Errorf("%w: duplicate member %s", ErrPlace, m.ID.Short())
		}
	}
	f := newNodeWeights(len(p.Members), p.Members, func(i int) int { return i })
	p.placePrimaries(ringParts(f.primary))
	return p, nil
}

// ringParts returns each node's number of ring members: its weight divided by the GCD, scaled down to maxRingMembers.
func ringParts(weight []int) []int {
	divisor, total := 0, 0
	for _, w := range weight {
		for a := w; a != 0; {
			divisor, a = a, divisor%a
		}
		total += w
	}
	parts := make([]int, len(weight))
	for i, w := range weight {
		parts[i] = w / divisor
		if total/divisor > maxRingMembers && w > 0 {
			parts[i] = max(1, int(math.Round(float64(w)*maxRingMembers/float64(total))))
		}
	}
	return parts
}

type ringMember struct {
	node Index
	name string
}

func newRingMember(node int, id NodeID, part int) ringMember {
	return ringMember{Index(node), string(id) + "/" + strconv.Itoa(part)}
}

// String returns the name that the library hashes.
func (m ringMember) String() string { return m.name }

type ringHasher struct{}

func (ringHasher) Sum64(p []byte) uint64 { return Hash(p) }

// placePrimaries always builds a new ring: the library's Remove can panic, and incremental updates would make the
// result depend on history.
func (p *Placement) placePrimaries(parts []int) {
	var members []consistent.Member
	for i, n := range parts {
		for part := range n {
			members = append(members, newRingMember(i, p.Members[i].ID, part))
		}
	}
	run := runLength(len(members))
	ring := consistent.New(members, consistent.Config{
		Hasher: ringHasher{}, PartitionCount: Slots / run, ReplicationFactor: pointsOf(len(members)), Load: ringLoad,
	})
	for slot := range Slots {
		p.Primary[slot] = ring.GetPartitionOwner(slot / run).(ringMember).node
	}
}
