package lua

import (
	"math"
	"math/bits"
)

// Table is a Lua table: an array part for the keys 1 to n, and a hash part for the rest.
//
// Iteration order and the result of # are visible to scripts and in the JSON they produce. So sizing and collision
// handling match PUC-Rio Lua 5.1: a chained scatter table with Brent's variation.
type Table struct {
	object
	readonly bool
	array    []Value // the values of the keys 1 to len(array)
	nodes    []node  // hash part; its length is 0 or a power of two
	free     int     // nodes[free:] have all been used
	meta     *Table
}

// node is an entry of the hash part. Its key stays when its value becomes nil, so that iteration can continue.
type node struct {
	key, val Value
	next     int32 // offset to the next node in the chain; 0 = end
}

// Bytes charged for tables.
const (
	valueBytes = 16
	nodeBytes  = 40
	tableBytes = 96
)

// maxTableBits bounds the keys of the array part, as Lua does.
const maxTableBits = 26

// find returns a pointer to key's value, or nil if the key has no entry.
func (t *Table) find(key Value) *Value {
	switch {
	case key.ref == nil:
		return nil
	case key.ref == &numberTag:
		if i := int(toInt32(key.num)); float64(i) == key.num {
			return t.findInt(i)
		}
	case key.ref.kind == KindString:
		return t.findText(key.text())
	}
	if len(t.nodes) == 0 {
		return nil
	}
	for i := t.mainPosition(key); ; i += int(t.nodes[i].next) {
		n := &t.nodes[i]
		if Equal(n.key, key) {
			return &n.val
		}
		if n.next == 0 {
			return nil
		}
	}
}

func (t *Table) findInt(i int) *Value {
	if uint(i-1) < uint(len(t.array)) {
		return &t.array[i-1]
	}
	if len(t.nodes) == 0 {
		return nil
	}
	f := float64(i)
	for i := t.numberPosition(f); ; i += int(t.nodes[i].next) {
		n := &t.nodes[i]
		if n.key.ref == &numberTag && n.key.num == f {
			return &n.val
		}
		if n.next == 0 {
			return nil
		}
	}
}

func (t *Table) findText(key *text) *Value {
	if len(t.nodes) == 0 {
		return nil
	}
	hash := key.hashCode()
	for i := int(hash) & (len(t.nodes) - 1); ; i += int(t.nodes[i].next) {
		n := &t.nodes[i]
		if n.key.ref == &key.object {
			return &n.val
		}
		if n.key.ref != nil && n.key.ref.kind == KindString {
			if other := n.key.text(); other.hash == hash && other.s == key.s {
				return &n.val
			}
		}
		if n.next == 0 {
			return nil
		}
	}
}

// Get returns the value of a key, without metatables.
func (t *Table) Get(key Value) Value {
	if v := t.find(key); v != nil {
		return *v
	}
	return Nil
}

// GetInt is [Table.Get] for an integer.
func (t *Table) GetInt(i int) Value {
	if v := t.findInt(i); v != nil {
		return *v
	}
	return Nil
}

// GetStr is [Table.Get] for a string. It is fastest for a key made by [Constant].
func (t *Table) GetStr(key Value) Value {
	if v := t.findText(key.text()); v != nil {
		return *v
	}
	return Nil
}

// mainPosition returns the index at which key's chain starts.
func (t *Table) mainPosition(key Value) int {
	switch key.ref.kind {
	case KindNumber:
		return t.numberPosition(key.num)
	case KindString:
		return int(key.text().hashCode()) & (len(t.nodes) - 1)
	case KindBool:
		if key.ref == &trueTag {
			return 1 & (len(t.nodes) - 1)
		}
		return 0
	}
	return int(uint32(key.ref.id()) % t.modulus())
}

// modulus returns the largest odd number up to len(t.nodes), so that a remainder depends on all bits of a hash.
func (t *Table) modulus() uint32 { return uint32(len(t.nodes)-1) | 1 }

func (t *Table) numberPosition(f float64) int {
	if f == 0 {
		return 0
	}
	b := math.Float64bits(f)
	return int((uint32(b) + uint32(b>>32)) % t.modulus())
}

// slot returns a pointer to key's value, inserting key (not nil or NaN) if needed. m may be nil for shared tables.
func (t *Table) slot(m *memory, key Value) *Value {
	if v := t.find(key); v != nil {
		return v
	}
	return t.insert(m, key)
}

// insert adds a key that is not there.
func (t *Table) insert(m *memory, key Value) *Value {
	if len(t.nodes) == 0 {
		t.rehash(m, key)
		return t.slot(m, key)
	}
	at := t.mainPosition(key)
	if n := &t.nodes[at]; n.val.ref != nil {
		free := t.takeFree()
		if free < 0 {
			t.rehash(m, key)
			return t.slot(m, key)
		}
		if prev := t.mainPosition(n.key); prev != at {
			// The colliding node is not in its main position, so move it and give its position to the new key.
			for prev+int(t.nodes[prev].next) != at {
				prev += int(t.nodes[prev].next)
			}
			t.nodes[prev].next = int32(free - prev)
			t.nodes[free] = *n
			if n.next != 0 {
				t.nodes[free].next += int32(at - free)
			}
			*n = node{}
		} else {
			moved := &t.nodes[free]
			if n.next != 0 {
				moved.next = int32(at + int(n.next) - free)
			} else {
				moved.next = 0
			}
			n.next = int32(free - at)
			at = free
		}
	}
	t.nodes[at].key = key
	return &t.nodes[at].val
}

// takeFree returns the index of the last never-used node, or -1.
func (t *Table) takeFree() int {
	for t.free > 0 {
		t.free--
		if t.nodes[t.free].key.ref == nil {
			return t.free
		}
	}
	return -1
}

// rehash resizes both parts for the current keys plus extra. The array gets the largest size that is over half full.
func (t *Table) rehash(m *memory, extra Value) {
	var counts [maxTableBits + 1]int // how many keys are in (2^(i-1), 2^i]
	ints, all := 0, 1
	count := func(key Value) {
		if key.ref != &numberTag {
			return
		}
		if k := int(toInt32(key.num)); float64(k) == key.num && k > 0 && k <= 1<<maxTableBits {
			counts[bits.Len(uint(k-1))]++
			ints++
		}
	}
	for i, v := range t.array {
		if v.ref != nil {
			counts[bits.Len(uint(i))]++
			ints++
			all++
		}
	}
	for i := range t.nodes {
		if n := &t.nodes[i]; n.val.ref != nil {
			count(n.key)
			all++
		}
	}
	count(extra)
	size, inArray, sum := 0, 0, 0
	for i, power := 0, 1; power/2 < ints; i, power = i+1, power*2 {
		if counts[i] > 0 {
			sum += counts[i]
			if sum > power/2 {
				size, inArray = power, sum
			}
		}
		if sum == ints {
			break
		}
	}
	t.resize(m, size, all-inArray)
}

// resize moves all entries to parts of new sizes.
func (t *Table) resize(m *memory, array, hash int) {
	nodes := 0
	if hash > 0 {
		nodes = 1 << bits.Len(uint(hash-1))
	}
	if m != nil {
		m.charge(max(array-len(t.array), 0)*valueBytes + nodes*nodeBytes)
	}
	oldNodes, oldArray := t.nodes, t.array
	t.nodes, t.free = nil, nodes
	if nodes > 0 {
		t.nodes = make([]node, nodes)
	}
	if array != len(oldArray) {
		t.array = make([]Value, array)
		copy(t.array, oldArray)
	}
	for i := array; i < len(oldArray); i++ {
		if v := oldArray[i]; v.ref != nil {
			*t.slot(m, Int(i+1)) = v
		}
	}
	for i := len(oldNodes) - 1; i >= 0; i-- {
		if n := &oldNodes[i]; n.val.ref != nil {
			*t.slot(m, n.key) = n.val
		}
	}
	if len(oldNodes) <= maxEmbeddedNodes { // nodes that are embedded in the table would pin values uncounted
		clear(oldNodes)
	}
}

// Len implements #. It returns a border: an n with t[n] ~= nil (or n == 0) and t[n+1] == nil.
func (t *Table) Len() int {
	n := len(t.array)
	switch {
	case n > 0 && t.array[n-1].ref == nil:
		low := 0
		for n-low > 1 {
			if middle := (low + n) / 2; t.array[middle-1].ref == nil {
				n = middle
			} else {
				low = middle
			}
		}
		return low
	case len(t.nodes) == 0:
		return n
	}
	low, high := n, n+1
	for !t.GetInt(high).IsNil() {
		low, high = high, high*2
		if high > math.MaxInt32 { // adversarial table: fall back to a linear search
			for low = 1; !t.GetInt(low).IsNil(); low++ {
			}
			return low - 1
		}
	}
	for high-low > 1 {
		if middle := (low + high) / 2; t.GetInt(middle).IsNil() {
			high = middle
		} else {
			low = middle
		}
	}
	return low
}

// Next returns the entry after a key, or the first one after nil. It returns a nil key at the end, and ok=false if the
// table never had such a key.
func (t *Table) Next(key Value) (k, v Value, ok bool) {
	i := 0
	if key.ref != nil {
		if i = t.index(key); i < 0 {
			return Nil, Nil, false
		}
	}
	k, v, _ = t.entryAfter(i)
	return k, v, true
}

// index returns key's 1-based iteration position, or -1.
func (t *Table) index(key Value) int {
	if key.ref == &numberTag {
		if i := int(toInt32(key.num)); float64(i) == key.num && i > 0 && i <= len(t.array) {
			return i
		}
	}
	if len(t.nodes) == 0 {
		return -1
	}
	for i := t.mainPosition(key); ; i += int(t.nodes[i].next) {
		n := &t.nodes[i]
		if Equal(n.key, key) {
			return i + 1 + len(t.array)
		}
		if n.next == 0 {
			return -1
		}
	}
}

// entryAfter returns the first entry after iteration position i, and its position, which is 0 at the end.
func (t *Table) entryAfter(i int) (k, v Value, at int) {
	for ; i < len(t.array); i++ {
		if t.array[i].ref != nil {
			return Int(i + 1), t.array[i], i + 1
		}
	}
	for j := i - len(t.array); j < len(t.nodes); j++ {
		if n := &t.nodes[j]; n.val.ref != nil {
			return n.key, n.val, j + 1 + len(t.array)
		}
	}
	return Nil, Nil, 0
}

// All iterates over the entries in the order of [Table.Next]. The table must not change meanwhile.
func (t *Table) All(yield func(k, v Value) bool) {
	for i := 0; ; {
		k, v, at := t.entryAfter(i)
		if at == 0 || !yield(k, v) {
			return
		}
		i = at
	}
}
