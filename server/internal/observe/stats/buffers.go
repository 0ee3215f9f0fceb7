package stats

// BufferUses names the uses of the memory ledger, in the order of [Buffers.Bytes].
var BufferUses = [...]string{"requests", "replies", "forwarding", "replication", "messages", "work", "pinned", "promised"}

// Buffers is the state of the memory ledger: what passes through a node. Sizes are in bytes.
type Buffers struct {
	Bytes             [len(BufferUses)]int64
	Soft, Hard, Limit int64  // the marks; 0 if the memory is unknown
	Peak              int64  // of Used
	Waiting           int    // clients that wait for memory
	Waits             uint64 // how often a client has had to wait for its turn
}

// Used returns the allocated bytes, without those that are only promised.
func (b *Buffers) Used() (n int64) {
	for _, bytes := range b.Bytes[:len(b.Bytes)-1] {
		n += bytes
	}
	return n
}

func (b *Buffers) add(o *Buffers) {
	for i, n := range o.Bytes {
		b.Bytes[i] += n
	}
	b.Soft, b.Hard, b.Limit = b.Soft+o.Soft, b.Hard+o.Hard, b.Limit+o.Limit
	b.Peak += o.Peak
	b.Waiting, b.Waits = b.Waiting+o.Waiting, b.Waits+o.Waits
}
