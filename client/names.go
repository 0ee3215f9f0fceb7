package client

import (
	"strconv"
	"strings"
	"sync"
)

// keyNames holds a key and its helper keys. They share a slot, so that scripts on them run on one node.
type keyNames struct {
	key    string
	slot   uint16
	prefix string // common prefix of the helper keys
	lock   string // holds the token of the Fetch that is loading the key
	stale  string // holds a copy of the value beyond its expiry
}

// namesOf derives the helper keys. Their hash tag comes from slotTags, because key itself may contain braces.
func namesOf(key string) keyNames {
	slot := slotOf(key)
	prefix := "ringcache:{" + strconv.FormatUint(uint64(slotTags()[slot]), 36) + "}:"
	return keyNames{key: key, slot: slot, prefix: prefix, lock: prefix + "lock:" + key, stale: prefix + "stale:" + key}
}

// slotTags holds, for each slot, the lowest positive number whose base-36 form hashes to it. All versions of this
// package must agree on these, or they would not see each other's locks.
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
