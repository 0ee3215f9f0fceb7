package store

import "fmt"

// Policy is a maxmemory-policy: https://redis.io/docs/latest/develop/reference/eviction/
type Policy uint8

// The policies. The last two are not in Redis: see evict_density.go.
const (
	NoEviction      Policy = iota // evicts nothing; writes that need memory fail
	AllKeysLRU                    // evicts the least recently used key
	AllKeysLFU                    // evicts the least frequently used key
	AllKeysRandom                 // evicts a random key
	VolatileLRU                   // evicts the least recently used key with an expiry
	VolatileLFU                   // evicts the least frequently used key with an expiry
	VolatileRandom                // evicts a random key with an expiry
	VolatileTTL                   // evicts the key that expires soonest
	AllKeysDensity                // evicts the key with the fewest expected hits per byte
	VolatileDensity               // evicts the key with an expiry that has the fewest expected hits per byte
)

var policyNames = [...]string{
	NoEviction: "noeviction", AllKeysLRU: "allkeys-lru", AllKeysLFU: "allkeys-lfu", AllKeysRandom: "allkeys-random",
	VolatileLRU: "volatile-lru", VolatileLFU: "volatile-lfu", VolatileRandom: "volatile-random", VolatileTTL: "volatile-ttl",
	AllKeysDensity: "allkeys-density", VolatileDensity: "volatile-density",
}

// ParsePolicy reads the name of a policy.
func ParsePolicy(name string) (Policy, error) {
	for p, s := range policyNames {
		if s == name {
			return Policy(p), nil
		}
	}
	return NoEviction, fmt.Errorf("unknown eviction policy %q", name)
}

// String returns the policy's name.
func (p Policy) String() string {
	if int(p) < len(policyNames) {
		return policyNames[p]
	}
	return fmt.Sprintf("Policy(%d)", uint8(p))
}

// LFU reports whether the policy ranks keys by access frequency.
func (p Policy) LFU() bool { return p == AllKeysLFU || p == VolatileLFU }

// AccessMode returns what keys must record for the policy.
func (p Policy) AccessMode() AccessMode {
	switch {
	case p.LFU():
		return AccessLFU
	case p.density():
		return AccessDensity
	}
	return AccessLRU
}

// Volatile reports whether the policy evicts only keys with an expiry.
func (p Policy) Volatile() bool { return p >= VolatileLRU && p != AllKeysDensity }

func (p Policy) density() bool { return p == AllKeysDensity || p == VolatileDensity }

// withoutDensity returns the LRU policy for the keys of a density policy, and any other policy unchanged.
func (p Policy) withoutDensity() Policy {
	switch p {
	case AllKeysDensity:
		return AllKeysLRU
	case VolatileDensity:
		return VolatileLRU
	default:
		return p
	}
}

func (p Policy) random() bool { return p == AllKeysRandom || p == VolatileRandom }
