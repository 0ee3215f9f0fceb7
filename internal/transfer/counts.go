package transfer

import (
	"fmt"
	"maps"
	"slices"
	"sync"
)

const (
	// maxListed bounds the entries of Counts.Problems and Counts.Modules.
	maxListed = 100
	// maxNameBytes is how much of a key's name appears in reports and errors.
	maxNameBytes = 200
)

// Counts accounts for the entries of the sources. Keys and functions count once the target has acknowledged them.
type Counts struct {
	Totals
	WithTTL   int64             `json:"keys_with_ttl"`
	Functions int64             `json:"function_libraries"`
	Types     map[string]Totals `json:"types"`
	Databases map[int]int64     `json:"databases"` // keys

	// SplitTypes lists the types of the values that are too large for RESTORE.
	SplitTypes []string `json:"-"`
	// LargestSplit is the memory of the largest such value in each slot, in bytes.
	LargestSplit map[uint16]int64 `json:"-"`

	// InDoubt counts keys that were sent, but not answered when the import failed.
	InDoubt int64 `json:"keys_in_doubt"`
	// Unresponsive lists the target's nodes that may still apply keys, and so overwrite later writes, if they resume.
	Unresponsive []string `json:"unresponsive_nodes,omitempty"`

	Skipped  Skipped   `json:"skipped"`
	Problems []Problem `json:"unsupported,omitempty"` // the first ones that Skipped.Unsupported counts
	Modules  []string  `json:"module_data,omitempty"` // modules whose global data was skipped
}

// Totals describes a number of keys.
type Totals struct {
	Keys   int64 `json:"keys"`
	Bytes  int64 `json:"bytes"`        // of names and serialized values
	Memory int64 `json:"memory_bytes"` // estimated use on the target, without replicas
}

func (t Totals) plus(o Totals) Totals {
	return Totals{t.Keys + o.Keys, t.Bytes + o.Bytes, t.Memory + o.Memory}
}

// Skipped counts what was not imported, by reason.
type Skipped struct {
	Expired     int64 `json:"expired"`
	Filtered    int64 `json:"filtered"`
	Empty       int64 `json:"empty"`    // collections without elements, which Redis does not load either
	Orphaned    int64 `json:"orphaned"` // on a primary that does not serve their slot
	Unsupported int64 `json:"unsupported"`
	Scripts     int64 `json:"scripts"` // the EVAL cache, which Redis before 7.0 saves
}

// Problem is a key that cannot be imported.
type Problem struct {
	DB     int    `json:"db"`
	Key    string `json:"key"` // in double quotes, with escapes as in Go
	Offset int64  `json:"offset,omitempty"`
	Reason string `json:"reason"`
}

func newProblem(db int, key []byte, offset int64, reason string) Problem {
	name := fmt.Sprintf("%q", key[:min(len(key), maxNameBytes)])
	if len(key) > maxNameBytes {
		name += "..."
	}
	return Problem{DB: db, Key: name, Offset: offset, Reason: reason}
}

// String names the key, its position and the reason.
func (p Problem) String() string {
	if p.Offset == 0 {
		return fmt.Sprintf("key %s in database %d: %s", p.Key, p.DB, p.Reason)
	}
	return fmt.Sprintf("key %s in database %d at offset %d: %s", p.Key, p.DB, p.Offset, p.Reason)
}

// KeyError is the Problem that stopped an import.
type KeyError struct {
	Problem
	Reply error // the target's *client.ServerError, or nil if the key was not sent
}

// Error describes the problem.
func (e *KeyError) Error() string { return "cannot import " + e.String() }

// Unwrap returns Reply.
func (e *KeyError) Unwrap() error { return e.Reply }

// counter guards Counts.
type counter struct {
	mu     sync.Mutex
	counts Counts
}

func (c *counter) update(fn func(*Counts)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts.Types == nil {
		c.counts.Types, c.counts.Databases = map[string]Totals{}, map[int]int64{}
	}
	fn(&c.counts)
}

func (c *counter) snapshot() (s Counts) {
	c.update(func(c *Counts) {
		s = *c
		s.Types, s.Databases = maps.Clone(c.Types), maps.Clone(c.Databases)
		s.Problems, s.Modules = slices.Clone(c.Problems), slices.Clone(c.Modules)
		s.Unresponsive, s.SplitTypes = slices.Clone(c.Unresponsive), slices.Clone(c.SplitTypes)
		s.LargestSplit = maps.Clone(c.LargestSplit)
	})
	return s
}

// addKey counts an imported key.
func (c *Counts) addKey(db int, k *keyInfo) {
	c.Totals = c.plus(k.Totals)
	c.Types[k.typ] = c.Types[k.typ].plus(k.Totals)
	c.Databases[db]++
	if k.hasTTL {
		c.WithTTL++
	}
}

// keyInfo is what Counts needs to know about one key.
type keyInfo struct {
	Totals
	typ    string
	hasTTL bool
}

func infoOf(e *Entry) keyInfo {
	return keyInfo{Totals{1, int64(len(e.Key)) + int64(e.Payload.Len()), estimateMemory(e)}, e.Type, e.ExpireAt != 0}
}
