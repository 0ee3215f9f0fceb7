package client

import (
	"strconv"
	"time"
)

// Hooks tell what a [Cache] does, for metrics and logs. Each of them may be nil. Many goroutines call them at the same
// time. A hook must return quickly, and must not use the Cache.
type Hooks struct {
	// Read is called for each Get and Fetch that has an answer, with where that came from.
	Read func(key string, from Source)

	// Request is called after each request to the cluster, with the time of all its tries. The name is one of get, set,
	// delete, do, and for Fetch lock, watch, renew, store and unlock.
	Request func(name string, took time.Duration, err error)

	// Retry is called before a request is tried again.
	Retry func(name string, why error)

	// Load is called when a load function has returned, has panicked, or has been given up.
	Load func(key string, took time.Duration, err error)

	// Connect is called after each attempt to connect to a node. The error is nil if it has succeeded.
	Connect func(addr string, err error)

	// Disconnect is called when a connection has ended. After Close, the reason is ErrClosed.
	Disconnect func(addr string, why error)
}

func (h *Hooks) read(key string, from Source) {
	if h.Read != nil {
		h.Read(key, from)
	}
}

// Source says where the answer of Get or Fetch came from.
type Source uint8

// The sources of answers.
const (
	Missing     Source = iota // Get has found no value
	FromLocal                 // the memory of this process
	FromCluster               // a node
	FromLoad                  // Fetch has waited for a load, of this process or of another
	FromStale                 // Fetch has taken the expired value
)

var sourceNames = [...]string{"missing", "local", "cluster", "load", "stale"}

// String names the source in one word, which is fit for the label of a metric.
func (s Source) String() string {
	if int(s) < len(sourceNames) {
		return sourceNames[s]
	}
	return "source " + strconv.Itoa(int(s))
}

// LocalStats describes the values that a [Cache] keeps in its process.
type LocalStats struct {
	Keys    int   // how many are kept now
	Bytes   int   // what they take, as counted against CacheOptions.LocalBytes
	Evicted int64 // how many have made room for others
	Dropped int64 // how many were dropped because they have changed, or may have
}

// LocalStats returns the figures of this moment.
func (c *Cache) LocalStats() LocalStats { return c.local.stats() }
