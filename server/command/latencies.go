package command

// LatencyBuckets is how many buckets [Latencies] has.
const LatencyBuckets = 26

// Latencies counts calls by how long they ran. Bucket i has those that took at most 2^i microseconds, and longer than those of the bucket before.
// The last bucket also has all longer calls.
type Latencies [LatencyBuckets]uint64
