package client

import (
	"strconv"
	"strings"
	"sync"
)

// names are a key and its helper keys. All are in one slot, so that one node runs a script on them.
type names struct {
	key    string
	slot   uint16
	prefix string // of the helper keys
	lock   string // it names the Fetch that loads the key
	stale  string // it keeps a copy of the value beyond its expiry
}

// namesOf gives the helper keys a hash tag of their own. The key cannot be that tag, because it may have braces.
func namesOf(key string) names {
	slot := slotOf(key)
	prefix := "ringcache:{" + strconv.FormatUint(uint64(slotTags()[slot]), 36) + "}:"
	return names{key: key, slot: slot, prefix: prefix, lock: prefix + "lock:" + key, stale: prefix + "stale:" + key}
}

// slotTags has, for each slot, the lowest positive number that is in the slot when it is written in base 36. All
// versions of this package must agree on these, or they would not see each other's locks.
var slotTags = sync.OnceValue(func() *[TotalSlots]uint32 {
	var tags [TotalSlots]uint32
	for n, left := uint32(1), TotalSlots; left > 0; n++ {
		if slot := slotOf(strconv.FormatUint(uint64(n), 36)); tags[slot] == 0 {
			tags[slot] = n
			left--
		}
	}
	return &tags
})

// slotOf is the CRC16 of a key, or of its hash tag, modulo the number of slots.
func slotOf(key string) uint16 {
	if _, rest, ok := strings.Cut(key, "{"); ok {
		if tag, _, ok := strings.Cut(rest, "}"); ok && tag != "" {
			key = tag
		}
	}
	var crc uint16
	for i := range len(key) {
		x := crc>>8 ^ uint16(key[i])
		x ^= x >> 4
		crc = crc<<8 ^ x<<12 ^ x<<5 ^ x
	}
	return crc % TotalSlots
}
