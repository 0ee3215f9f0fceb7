package follow

import (
	"context"

	"github.com/ringcache/ringcache/internal/transfer/psync"
)

// batchBytes is how much of their streams all shards' batches cover together, when the target is behind. Most of a
// transaction's cost is per slot, so a full batch has several commands for each.
const batchBytes = 2 << 20

// costlyPerBatch is how many costly commands fill a batch, to bound its run time and its reply.
const costlyPerBatch = 256

// costly reports whether a short command may return much data, or move it between nodes.
func costly(name string, info commandInfo) bool {
	switch name {
	case "LPOP", "RPOP", "ZPOPMIN", "ZPOPMAX", "HGETDEL":
		return true
	case "DEL", "UNLINK", "MSET":
		return false
	}
	return info.movableKeys || info.first != info.last
}

// batch is a section of a replication stream, translated for the target.
type batch struct {
	commands      []psync.Command
	filtered      int64
	costly        int64
	end           int64 // the offset after the section
	inTransaction bool  // the next batch continues a transaction
	err           error // why nothing can follow
}

// readBatch waits for one command or transaction, and adds what has been received since. So batches are small while the
// target keeps up, and grow otherwise. A batch ends between transactions once it has limit bytes, and anywhere at
// twice that, because a script's effects are unbounded. After an error, it ends before the transaction that caused it.
func readBatch(ctx context.Context, stream *psync.Stream, received func() int64, limit int64, t *translator) batch {
	start := stream.Offset()
	b := batch{end: start}
	complete := b
	for {
		command, err := stream.Next()
		if err == nil && command.Args != nil {
			err = t.translate(ctx, &b, command)
		}
		if err != nil {
			complete.err = err
			return complete
		}
		b.end, b.inTransaction = stream.Offset(), stream.InTransaction()
		if !b.inTransaction {
			complete = b
		}
		size := b.end - start + b.costly*limit/costlyPerBatch
		if size >= 2*limit || !b.inTransaction && (size >= limit || b.end >= received()) {
			return b
		}
	}
}
