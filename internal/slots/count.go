//go:build !few_slots

package slots

// Count is the number of slots that the keys are divided into, fixed by the Redis Cluster specification.
const Count = 16384
