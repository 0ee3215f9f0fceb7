package nodetest

import (
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/ring"
)

// KeyOn returns a key whose primary is node i in a cluster of n nodes from [Start]. Different names give different
// keys.
func KeyOn(i, n int, name string) string {
	for k := 0; ; k++ {
		if key := name + ":" + strconv.Itoa(k); int(ring.SlotOf([]byte(key)))%n == i {
			return key
		}
	}
}

// SlotOf returns the slot of a key.
func SlotOf(key string) uint16 { return ring.SlotOf([]byte(key)) }

// KeysOnFirstNode returns keys of node 0 that are all in different slots.
func KeysOnFirstNode(n int) (keys []string) {
	for i := 0; len(keys) < n; i++ {
		if key := "g" + strings.Repeat("x", i); SlotOf(key)%2 == 0 {
			keys = append(keys, key)
		}
	}
	return keys
}

// SlotsOn returns the slots of node i in a cluster of n nodes from [Start].
func SlotsOn(i, n int) *ring.SlotSet {
	set := new(ring.SlotSet)
	for slot := i; slot < ring.Slots; slot += n {
		set.Add(uint16(slot))
	}
	return set
}

// StableMap returns a map of that epoch in which no slot is being handed off.
func StableMap(epoch uint64) *ring.Map {
	m := ring.NewMap()
	m.Epoch = epoch
	return m
}
