package controller

// This file has what reports and views say about sentinels. sentinel.go assigns the buckets.

// SentinelBuckets is the number of groups into which the addresses of Sentinel clients fall.
const SentinelBuckets = 256

// BucketSet is a set of buckets.
type BucketSet [SentinelBuckets / 64]uint64

// Has reports whether the bucket is in the set.
func (s *BucketSet) Has(bucket uint8) bool { return s[bucket/64]>>(bucket%64)&1 == 1 }

// Add puts the bucket into the set.
func (s *BucketSet) Add(bucket uint8) { s[bucket/64] |= 1 << (bucket % 64) }

func (s *BucketSet) addAll(other BucketSet) {
	for i := range s {
		s[i] |= other[i]
	}
}

// Sentinel describes a node that has a sentinel port. It is zero for any other.
type Sentinel struct {
	Port      uint16 `json:"port,omitempty"`
	TLSPort   uint16 `json:"tls_port,omitempty"`
	Serving   bool   `json:"serving,omitempty"`   // the node's client ports or connections are open
	Single    bool   `json:"single,omitempty"`    // sentinel-spread is no
	Rebalance bool   `json:"rebalance,omitempty"` // sentinel-rebalance is yes

	// Buckets holds, in a Report, the buckets whose clients have used this sentinel. In a NodeView it holds those
	// that are pinned to this node.
	Buckets BucketSet `json:"buckets,omitzero"`
}
