package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/bench/load"
	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/ring"
)

// benchKeyLen is the length of redis-benchmark's keys: key:000000000042.
const benchKeyLen = 16

// dataset returns redis-benchmark's keys, with values of the given size.
func (o *options) dataset(size int) *dataset {
	return &dataset{keys: uint64(o.keysAt(size)), keyLen: benchKeyLen, valueLen: size, seed: 1}
}

func (d *dataset) appendGet(b []byte, i uint64) []byte {
	b = d.appendKey(appendBulkHead(append(b, "*2\r\n$3\r\nGET\r\n"...), d.keyLen), i)
	return append(b, '\r', '\n')
}

func (d *dataset) appendMemcachedSet(b []byte, i uint64) []byte {
	b = append(d.appendKey(append(b, "set "...), i), " 0 0 "...)
	b = append(strconv.AppendInt(b, int64(d.valueLen), 10), '\r', '\n')
	return append(d.appendValue(b, i), '\r', '\n')
}

func (d *dataset) appendMemcachedGet(b []byte, i uint64) []byte {
	return append(d.appendKey(append(b, "get "...), i), '\r', '\n')
}

// traffic returns a load of GETs and setPercent SETs of random keys.
func (s *subject) traffic(d *dataset, conns int, setPercent uint64) load.Options {
	return s.requests(d, conns, setPercent, func(_, r uint64) uint64 { return r % d.keys })
}

// routedTraffic is like traffic, but a cluster-aware subject's connections are spread over its primaries, and each
// requests only keys of its own.
func (s *subject) routedTraffic(ctx context.Context, d *dataset, conns int, setPercent uint64) (load.Options, error) {
	if !s.clusterAware {
		return s.traffic(d, conns, setPercent), nil
	}
	primaries, keys, err := s.keysByPrimary(ctx, d)
	t := s.requests(d, conns, setPercent, func(i, r uint64) uint64 {
		local := keys[i%uint64(conns)%uint64(len(keys))]
		return local[r%uint64(len(local))]
	})
	t.Addrs = primaries
	return t, err
}

// requests returns a load on s.port. key maps a request's index and a random number to a key index.
func (s *subject) requests(d *dataset, conns int, setPercent uint64, key func(i, random uint64) uint64) load.Options {
	o := load.Options{Addrs: []string{addr(s.loadPort(s.port))}, Conns: conns, TLS: s.tlsConfig}
	if s.secure.logsIn() {
		o.User, o.Password = benchUser, benchPassword
	}
	set, get := d.appendSet, d.appendGet
	if s.memcached {
		set, get, o.Reply = d.appendMemcachedSet, d.appendMemcachedGet, load.Memcached
	}
	o.Request = func(b []byte, i uint64) []byte {
		r := mix(i)
		if r%100 < setPercent {
			return set(b, key(i, r/100))
		}
		return get(b, key(i, r/100))
	}
	return o
}

// slots returns the slot map, with the addresses for measured connections.
func (s *subject) slots(ctx context.Context) ([]client.SlotRange, error) {
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	c, err := client.Dial(ctx, addr(s.loadPort(s.port)), client.Options{TLSConfig: s.tlsConfig})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.Slots(ctx)
}

// addrsByRole returns the addresses of all nodes: first the primary of key, then its replicas, then the others.
func (s *subject) addrsByRole(ctx context.Context, key string) ([]string, error) {
	all := addrs(s.ports)
	if len(all) == 1 {
		return all, nil
	}
	ranges, err := s.slots(ctx)
	slot := int(ring.SlotOf([]byte(key)))
	at := slices.IndexFunc(ranges, func(r client.SlotRange) bool { return r.Start <= slot && slot <= r.End })
	if at < 0 {
		return nil, errors.Join(fmt.Errorf("slot %d has no primary", slot), err)
	}
	copies := []string{ranges[at].Primary.Addr}
	for _, replica := range ranges[at].Replicas {
		copies = append(copies, replica.Addr)
	}
	return slices.Concat(copies, slices.DeleteFunc(all, func(a string) bool { return slices.Contains(copies, a) })), nil
}

// keysByPrimary returns the address of each primary, and the indexes of its keys.
func (s *subject) keysByPrimary(ctx context.Context, d *dataset) (addrs []string, keys [][]uint64, err error) {
	ranges, err := s.slots(ctx)
	if err != nil {
		return nil, nil, err
	}
	var owner [client.TotalSlots]int // by slot: 1 + its primary's index in addrs; 0 = no primary
	for _, r := range ranges {
		at := slices.Index(addrs, r.Primary.Addr)
		if at < 0 {
			at = len(addrs)
			addrs = append(addrs, r.Primary.Addr)
		}
		for slot := r.Start; slot <= r.End; slot++ {
			owner[slot] = at + 1
		}
	}
	keys = make([][]uint64, len(addrs))
	for i := range d.keys {
		slot := ring.SlotOf(d.appendKey(nil, i))
		if owner[slot] == 0 {
			return nil, nil, fmt.Errorf("slot %d has no primary", slot)
		}
		keys[owner[slot]-1] = append(keys[owner[slot]-1], i)
	}
	if slices.ContainsFunc(keys, func(k []uint64) bool { return len(k) == 0 }) {
		return nil, nil, errors.New("a primary has no keys; raise -keys")
	}
	return addrs, keys, nil
}
