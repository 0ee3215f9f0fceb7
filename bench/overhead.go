package main

import "context"

// Overhead per key depends on the count and the lengths, so all memory measurements share these defaults.
const (
	memoryKeyCount = 2_000_000
	memoryKeyLen   = 17
	memoryValueLen = 32
)

// overhead stores n small keys in a fresh subject. It returns the resident bytes that each stored copy of a key takes
// beyond the key and value themselves.
func (s *subject) overhead(ctx context.Context, n int) (float64, error) {
	d := &dataset{keys: uint64(n), keyLen: memoryKeyLen, valueLen: memoryValueLen, seed: 1}
	empty, err := s.settle(ctx)
	if err != nil {
		return 0, err
	}
	if err := s.fillAll(ctx, d); err != nil {
		return 0, err
	}
	full, err := s.settle(ctx)
	return float64(full.bytes-empty.bytes)/float64(n*s.copies) - float64(d.keyLen+d.valueLen), err
}

// fillAll sets every key of d once.
func (s *subject) fillAll(ctx context.Context, d *dataset) error {
	switch {
	case s.memcached:
		_, err := send(ctx, addr(s.port), d.keys, "STORED\r\n", d.appendMemcachedSet)
		return err
	case !s.clusterAware:
		_, err := send(ctx, addr(s.port), d.keys, "+OK\r\n", d.appendSet)
		return err
	}
	addrs, keys, err := s.keysByPrimary(ctx, d)
	if err != nil {
		return err
	}
	for i, mine := range keys {
		set := func(b []byte, j uint64) []byte { return d.appendSet(b, mine[j]) }
		if _, err := send(ctx, s.plainAddr(addrs[i]), uint64(len(mine)), "+OK\r\n", set); err != nil {
			return err
		}
	}
	return nil
}
