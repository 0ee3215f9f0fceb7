package ring

import "fmt"

const (
	// The first byte of an encoded map. Unused features are omitted, so that older versions can still read the map.
	mapVersion          = 1
	mapVersionKeyed     = 2  // the hash key follows the cluster id
	mapVersionInc       = 3  // like version 1, plus Node.Incarnation and Slot.Fresh
	mapVersionKeyedInc  = 4  // like version 2, plus Node.Incarnation and Slot.Fresh
	mapVersionRebalance = 4  // added to the version if Map.Rebalance follows the slots
	mapVersionAgreed    = 8  // added to the version if Map.Agreed follows
	mapVersionSettings  = 16 // added to the version if Map.Settings follows
	mapVersionCatalog   = 32 // added to the version if Map.Catalog follows

	// slotFresh encodes Slot.Fresh in the bit above the in-sync set, from version 3 on.
	slotFresh = 1 << MaxReplicas

	// MaxMapBytes limits an encoded map. The worst case takes 1.01 MB, or 1.5 MB with a rebalance of every slot.
	// Typical sizes are 16 KB for three nodes, 22 KB for ten, and 100 KB for a hundred. Map.Catalog is extra.
	MaxMapBytes = 2 << 20
)

// MarshalBinary implements [encoding.BinaryMarshaler] and never fails. The format is:
//
//	version | epoch | cluster id | hash key (versions 2, 4)
//	| nodes | nodes x (20-byte id | fields | incarnation (versions 3, 4))
//	| states | states x (primary+1 | next+1 | replicas | each | in-sync bits, fresh bit (versions 3, 4) | term)
//	| for each run of slots: state<<1 | 1 if a length follows | length-2
//	| rebalance (versions 5 to 8, 13 to 16) | replica count | replicas flag (versions 9 to 16)
//	| settings | settings x (name | value | flag) (versions 17 to 32, which are otherwise as 1 to 16)
//	| users | function libraries (versions 33 to 64, which are otherwise as 1 to 32)
//
// Many slots have the same state, so each distinct state is listed once, in order of first use.
func (m *Map) MarshalBinary() ([]byte, error) {
	e := encoder{buf: make([]byte, 0, 2*Slots)}
	v3, keyed := m.needsV3(), !m.HashKey.IsZero()
	version := byte(mapVersion)
	if keyed {
		version = mapVersionKeyed
	}
	if v3 {
		version += mapVersionInc - mapVersion
	}
	if m.Rebalance != nil {
		version += mapVersionRebalance
	}
	if m.Agreed != nil {
		version += mapVersionAgreed
	}
	if len(m.Settings) > 0 {
		version += mapVersionSettings
	}
	if m.Catalog.Used() {
		version += mapVersionCatalog
	}
	e.buf = append(e.buf, version)
	e.uint(m.Epoch)
	e.string(m.ClusterID)
	if keyed {
		e.buf = append(e.buf, m.HashKey[:]...)
	}
	e.uint(uint64(len(m.Nodes)))
	for i := range m.Nodes {
		e.buf = appendID(e.buf, m.Nodes[i].ID)
		e.node(&m.Nodes[i])
		if v3 {
			e.uint(m.Nodes[i].Incarnation)
		}
	}

	number := make(map[Slot]uint64)
	states := make([]*Slot, 0, 64)
	runs := encoder{buf: make([]byte, 0, 2*Slots)}
	for i := 0; i < Slots; {
		s := &m.Slots[i]
		n, known := number[*s]
		if !known {
			n = uint64(len(states))
			number[*s] = n
			states = append(states, s)
		}
		end := i + 1
		for end < Slots && m.Slots[end] == *s {
			end++
		}
		if end-i == 1 {
			runs.uint(n << 1)
		} else {
			runs.uint(n<<1 | 1)
			runs.uint(uint64(end - i - 2))
		}
		i = end
	}
	e.uint(uint64(len(states)))
	for _, s := range states {
		e.slot(s)
	}
	e.buf = append(e.buf, runs.buf...)
	if m.Rebalance != nil {
		e.rebalance(m.Rebalance)
	}
	if m.Agreed != nil {
		e.agreed(m.Agreed)
	}
	if len(m.Settings) > 0 {
		e.settings(m.Settings)
	}
	if m.Catalog.Used() {
		for _, s := range m.Catalog {
			e.section(s)
		}
	}
	return e.buf, nil
}

// needsV3 reports whether m has incarnations or fresh slots, which versions 1 and 2 cannot encode.
func (m *Map) needsV3() bool {
	for i := range m.Nodes {
		if m.Nodes[i].Incarnation != 0 {
			return true
		}
	}
	for i := range m.Slots {
		if m.Slots[i].Fresh {
			return true
		}
	}
	return false
}

// UnmarshalMap reads what MarshalBinary wrote. The map is valid, or the error wraps [ErrEncoding] or [ErrMap].
func UnmarshalMap(p []byte) (*Map, error) {
	if len(p) > mapLimit(p) {
		return nil, fmt.Errorf("%w: a map of %d bytes, at most %d", ErrEncoding, len(p), mapLimit(p))
	}
	d := decoder{p: p}
	version := d.uint(0x7f, "version")
	const newest = mapVersionKeyedInc + mapVersionRebalance + mapVersionAgreed + mapVersionSettings + mapVersionCatalog
	if d.err == nil && (version < mapVersion || version > newest) {
		return nil, fmt.Errorf("%w: map of version %d, this node reads %d to %d", ErrEncoding, version, mapVersion, newest)
	}
	catalog := version > mapVersionCatalog
	if catalog {
		version -= mapVersionCatalog
	}
	settings := version > mapVersionSettings
	if settings {
		version -= mapVersionSettings
	}
	agreed := version > mapVersionKeyedInc+mapVersionRebalance
	if agreed {
		version -= mapVersionAgreed
	}
	moving := version > mapVersionKeyedInc
	if moving {
		version -= mapVersionRebalance
	}
	v3 := version >= mapVersionInc
	m := NewMap()
	m.Epoch = d.uint(1<<64-1, "epoch")
	m.ClusterID = d.string(MaxClusterID, "cluster id")
	if version == mapVersionKeyed || version == mapVersionKeyedInc {
		m.HashKey = d.hashKey()
	}
	if n := d.count(MaxNodes, nodeIDBytes+5, "number of nodes"); n > 0 {
		m.Nodes = make([]Node, n)
		for i := range m.Nodes {
			m.Nodes[i] = d.node(d.rawID("node id"))
			if v3 {
				m.Nodes[i].Incarnation = d.uint(1<<64-1, "incarnation")
			}
		}
	}
	states := make([]Slot, d.count(Slots, 5, "number of slot states"))
	for i := range states {
		states[i] = d.slot(v3)
	}
	for i := 0; i < Slots && d.err == nil; {
		ref := d.uint(2*Slots, "slot state")
		run := 1
		if ref&1 == 1 {
			run = 2 + int(d.uint(Slots, "length of run"))
		}
		if int(ref>>1) >= len(states) || run > Slots-i {
			d.fail("slot %d: state %d of %d, run of %d", i, ref>>1, len(states), run)
			break
		}
		for range run {
			m.Slots[i] = states[ref>>1]
			i++
		}
	}
	if v3 && d.err == nil && !m.needsV3() {
		d.fail("non-canonical map version %d", version) // the encoding must be canonical
	}
	if moving && d.err == nil {
		m.Rebalance = d.rebalance()
	}
	if agreed && d.err == nil {
		m.Agreed = d.agreed()
	}
	if settings && d.err == nil {
		m.Settings = d.settings()
	}
	if catalog {
		m.Catalog = d.catalog()
	}
	if err := d.end(); err != nil {
		return nil, err
	}
	if err := m.Validate(); err != nil {
		return nil, err
	}
	return m, nil
}

func (e *encoder) slot(s *Slot) {
	e.uint(uint64(s.Primary + 1))
	e.uint(uint64(s.Next + 1))
	e.uint(uint64(s.ReplicaCount))
	for _, r := range s.Copies() {
		e.uint(uint64(r))
	}
	bits := uint64(s.InSync)
	if s.Fresh {
		bits |= slotFresh
	}
	e.uint(bits)
	e.uint(s.Epoch)
}

// slot reads a slot's state. The fresh bit is accepted only if fresh is set.
func (d *decoder) slot(fresh bool) Slot {
	s := unassigned
	s.Primary = Index(d.uint(MaxNodes, "primary")) - 1
	s.Next = Index(d.uint(MaxNodes, "handoff target")) - 1
	s.ReplicaCount = uint8(d.uint(MaxReplicas, "number of replicas"))
	for k := range s.Copies() {
		s.Replicas[k] = Index(d.uint(MaxNodes, "replica"))
	}
	limit := uint64(1<<MaxReplicas - 1)
	if fresh {
		limit |= slotFresh
	}
	bits := d.uint(limit, "in-sync set")
	s.InSync, s.Fresh = uint8(bits&^slotFresh), bits&slotFresh != 0
	s.Epoch = d.uint(1<<64-1, "term")
	return s
}
