package client

import (
	"strconv"
	"time"
)

// Hooks are optional callbacks for metrics and logs. They run concurrently, and must be quick and not use the Cache.
type Hooks struct {
	// Read is called with the source of each result of Get and Fetch, including misses.
	Read func(key string, from Source)

	// Request is called after each request with its duration, retries included. name is get, set, delete or do, or for
	// Fetch lock, watch, renew, store or unlock.
	Request func(name string, took time.Duration, err error)

	// Retry is called before a request is tried again.
	Retry func(name string, why error)

	// Load is called when a load function returns, panics or is abandoned.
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

// Source says where the result of Get or Fetch came from.
type Source uint8

// Values of Source.
const (
	Missing     Source = iota // Get has found no value
	FromLocal                 // served from the in-process cache
	FromCluster               // read from a node
	FromLoad                  // produced by Fetch's load function, in this process or another
	FromStale                 // an expired value; see AllowStale
)

var sourceNames = [...]string{"missing", "local", "cluster", "load", "stale"}

// String returns a one-word name, suitable as a metric label.
func (s Source) String() string {
	if int(s) < len(sourceNames) {
		return sourceNames[s]
	}
	return "source " + strconv.Itoa(int(s))
}

// LocalStats describes the in-process cache of a [Cache].
type LocalStats struct {
	Keys    int   // current number of entries
	Bytes   int   // size, as counted against CacheOptions.LocalBytes
	Evicted int64 // entries evicted for capacity
	Dropped int64 // entries invalidated
}

// LocalStats returns the current statistics of the in-process cache.
func (c *Cache) LocalStats() LocalStats { return c.local.stats() }
