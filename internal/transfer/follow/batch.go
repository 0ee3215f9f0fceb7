package follow

import (
	"context"

	"github.com/ringcache/ringcache/internal/transfer/psync"
)

const (
	// A batch ends between two of the source's transactions, once it covers batchBytes of the stream.
	batchBytes = 256 << 10
	// At maxBatchBytes it also ends within one, because a script's effects have no limit.
	maxBatchBytes = 2 << 20
)

// batch is a section of a replication stream, translated for the target.
type batch struct {
	commands      []psync.Command
	filtered      int64
	end           int64 // the offset after the section
	inTransaction bool  // the next batch continues a transaction
	err           error // why nothing can follow
}

// readBatch waits for one command or transaction, and adds what has been received since. So batches are small while the
// target keeps up, and grow when it does not. After an error, the batch ends before the transaction that has caused it.
func readBatch(ctx context.Context, stream *psync.Stream, received func() int64, t *translator) batch {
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
		if size := b.end - start; size >= maxBatchBytes || !b.inTransaction && (size >= batchBytes || b.end >= received()) {
			return b
		}
	}
}
