package store

// Thresholds holds Redis's size limits for small encodings. Except for lists, a collection never converts back.
type Thresholds struct {
	HashEntries, HashValue    int // hash-max-listpack-entries, hash-max-listpack-value
	SetIntset                 int // set-max-intset-entries
	SetEntries, SetValue      int // set-max-listpack-entries, set-max-listpack-value
	ZsetEntries, ZsetValue    int // zset-max-listpack-entries, zset-max-listpack-value
	ListSize                  int // list-max-listpack-size: elements per chunk, or -1 to -5 for 4 to 64 KB
	StreamBytes, StreamLength int // stream-node-max-bytes, stream-node-max-entries; 0 = no limit
	HLLSparse                 int // hll-sparse-max-bytes

	StreamIdmp IdmpConfig // stream-idmp-duration, stream-idmp-maxsize: for new streams
}

// DefaultThresholds are those of Redis 7.2.
var DefaultThresholds = Thresholds{
	HashEntries: 512, HashValue: 64, SetIntset: 512, SetEntries: 128, SetValue: 64, ZsetEntries: 128, ZsetValue: 64, ListSize: -2,
	StreamBytes: 4096, StreamLength: 100, HLLSparse: 3000, StreamIdmp: DefaultIdmp,
}

// Thresholds returns the current thresholds, which must not be modified. It needs no latch.
func (ks *Keyspace) Thresholds() *Thresholds { return ks.thresholds.Load() }

// SetThresholds replaces the thresholds, without converting existing values. It needs no latch.
func (ks *Keyspace) SetThresholds(t Thresholds) { ks.thresholds.Store(&t) }
