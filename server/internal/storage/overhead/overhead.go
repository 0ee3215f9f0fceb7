// Package overhead counts the lasting memory of a node that is not keys: tracking tables, subscriptions and scripts.
// The keyspace adds the total to its used memory, so these displace keys, or cause OOM errors under noeviction.
//
// Eviction cannot free overhead, so its owners must also bound it. There are three ways:
//   - A table whose entries can be dropped at any time stays within [Account.Budget].
//   - A cache that gains nothing from being large stays within [Account.CacheBytes].
//   - What must be kept asks [Account.Admits] before it grows.
//
// The package takes no locks, so it may be used under any.
package overhead

import "sync/atomic"

// Kind says what memory is used for.
type Kind uint8

// The kinds.
const (
	Tracking      Kind = iota // keys that clients may have cached
	Subscriptions             // channels, patterns and BCAST prefixes
	Scripts                   // sources and compiled code of scripts and functions
	kinds
)

// Keys is the keyspace that the overhead competes with.
type Keys interface {
	// ApproxKeyBytes returns the memory that keys use. It must be cheap.
	ApproxKeyBytes() int64
	// Footprint returns the resident memory of the keys, with fragmentation.
	Footprint() int64
}

// Meter holds the accounts of one node. It is safe for concurrent use.
type Meter struct {
	accounts            [kinds]Account
	keys                Keys
	limit, maxFootprint atomic.Int64
}

// defaultLimit stands for maxmemory while neither that nor the machine's memory is known.
const defaultLimit = 4 << 30

// New returns a meter without overhead. keys may be nil.
func New(keys Keys) *Meter {
	m := &Meter{keys: keys}
	for i := range m.accounts {
		m.accounts[i].meter = m
	}
	m.SetLimits(0, 0)
	return m
}

// SetLimits sets the bytes that keys and overhead should use together, and those that they can take before the kernel
// may kill the process. 0 means unknown.
func (m *Meter) SetLimits(limit, maxFootprint int64) {
	if limit <= 0 {
		limit = defaultLimit
	}
	if m.limit.Load() != limit || m.maxFootprint.Load() != maxFootprint { // writers keep reading this cache line
		m.limit.Store(min(limit, maxLimit))
		m.maxFootprint.Store(maxFootprint)
	}
}

// maxLimit keeps sums from overflowing.
const maxLimit = 1 << 60

// Account returns the account of a kind.
func (m *Meter) Account(k Kind) *Account { return &m.accounts[k] }

// Usage holds the bytes that each kind counts toward maxmemory.
type Usage struct{ Tracking, Subscriptions, Scripts int64 }

// Total returns the sum of all kinds.
func (u Usage) Total() int64 { return u.Tracking + u.Subscriptions + u.Scripts }

// Usage returns the current usage.
func (m *Meter) Usage() Usage {
	return Usage{m.accounts[Tracking].cost(), m.accounts[Subscriptions].cost(), m.accounts[Scripts].cost()}
}

// Total returns the bytes that all kinds count toward maxmemory.
func (m *Meter) Total() int64 {
	return costOf(m.accounts[Tracking].live.Load() + m.accounts[Subscriptions].live.Load() + m.accounts[Scripts].live.Load())
}

// costOf returns the memory that live bytes of the Go heap take. However tight the soft memory limit is, the heap may
// grow by a quarter between two collections.
func costOf(live int64) int64 { return live + live/4 }

// liveOf is the inverse of costOf.
func liveOf(cost int64) int64 { return cost - cost/5 }

// Account counts the memory of one kind. All its amounts are bytes of live objects on the Go heap.
type Account struct {
	meter *Meter
	live  atomic.Int64
}

// OrUnshared returns a, or an account of a new meter if a is nil.
func (a *Account) OrUnshared() *Account {
	if a == nil {
		return New(nil).Account(0)
	}
	return a
}

// Add records that n bytes were allocated, or freed if n is negative.
func (a *Account) Add(n int) { a.live.Add(int64(n)) }

// Bytes returns the sum of the calls to Add.
func (a *Account) Bytes() int64 { return a.live.Load() }

func (a *Account) cost() int64 { return costOf(a.live.Load()) }

// Shares of the limit.
const (
	// Each kind may have a 32nd, or minShare bytes, however full the node is.
	shareDivisor, minShare = 32, 1 << 20
	// A table may have a quarter, as long as eviction keeps the used memory within a 16th above the limit.
	budgetDivisor, slackDivisor = 4, 16
	// A cache gets a 16th, up to maxCache bytes. It gets minCache bytes if those are within a table's quarter.
	cacheDivisor, minCache, maxCache = 16, 8 << 20, 128 << 20
	// What must be kept may have half of the limit, or minKept bytes if the process has that memory.
	keptDivisor, minKept = 2, 96 << 20
)

func (m *Meter) share() int64 { return max(m.limit.Load()/shareDivisor, minShare) }

// Budget returns the bytes that the account may have now. The budget shrinks while keys are not evicted to free memory,
// as under noeviction.
func (a *Account) Budget() int64 {
	m := a.meter
	limit := m.limit.Load()
	free := limit + limit/slackDivisor - (m.Total() - a.cost())
	if m.keys != nil {
		free -= m.keys.ApproxKeyBytes()
	}
	return liveOf(max(m.share(), min(free, limit/budgetDivisor)))
}

// CacheBytes returns the size of a cache in this account.
func (a *Account) CacheBytes() int {
	limit := a.meter.limit.Load()
	least := max(min(minCache, limit/budgetDivisor), minShare)
	return int(liveOf(min(max(limit/cacheDivisor, least), maxCache)))
}

// Admits reports whether the account may grow by n bytes that cannot be dropped later. That is refused only as the last
// resort: if the bytes would displace half of the keys, or endanger the process.
func (a *Account) Admits(n int) bool {
	m, more := a.meter, costOf(int64(n))
	switch after := a.cost() + more; {
	case after <= m.share():
		return true
	case after > max(m.limit.Load()/keptDivisor, minKept):
		return false
	}
	most := m.maxFootprint.Load()
	return most <= 0 || m.keys == nil || m.keys.Footprint()+m.Total()+more <= most
}

// StringBytes returns the heap memory of a string of n bytes. Go's size classes add about a 16th.
func StringBytes(n int) int { return (n + n/16 + 15) &^ 15 }
