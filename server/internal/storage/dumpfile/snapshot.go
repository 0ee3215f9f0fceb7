package dumpfile

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/humanize"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/backup"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

const (
	// maxStreams limits the snapshots that wait for clients to read them. Each takes disk space.
	maxStreams = 2
	// The spool is compressed unless the disk has plainSpoolFactor times the memory of the node's keys to spare.
	plainSpoolFactor = 2
	// A snapshot's scratch keys take at most 1/scratchShare of the free memory, or else minScratchBytes.
	// Further ones are in a mapped file, which is several times slower.
	scratchShare    = 4
	minScratchBytes = 24 << 20
)

// Progress returns the state of the latest snapshot that is being taken or written, or zero.
func (s *Saver) Progress() backup.Progress {
	if b := s.running.Load(); b != nil {
		return b.Progress()
	}
	return backup.Progress{}
}

func (s *Saver) discard(b *backup.Backup) {
	s.running.CompareAndSwap(b, nil)
	b.Close()
}

// capture takes a snapshot into temporary files in dir. The caller must discard it, unless there is an error.
func (s *Saver) capture(ctx context.Context, dir string, functionsOnly, borrowed bool) (b *backup.Backup, r backup.Result, err error) {
	if err := s.capturing.acquire(ctx); err != nil {
		return nil, r, err
	}
	defer s.capturing.release()
	b = &backup.Backup{
		Target: transfer.NewTarget(s.opt.Addr, s.opt.Login, new(client.Status)), SpoolDir: dir,
		ScratchBytes:  max(minScratchBytes, s.opt.FreeMemory()/scratchShare),
		CheckSpace:    func(bytes int64) error { return s.checkSpace(dir, bytes, borrowed) },
		CompressSpool: s.checkSpace(dir, plainSpoolFactor*s.opt.Memory(), false) != nil,
		Warn:          func(err error) { s.opt.Logger.Warn("a snapshot for an RDB file is delayed", "err", err) },
	}
	s.running.Store(b)
	if functionsOnly {
		r, err = b.CaptureFunctions(ctx)
	} else {
		r, err = b.Capture(ctx)
	}
	if err != nil {
		s.discard(b)
		return nil, r, err
	}
	return b, r, nil
}

// checkSpace fails if writing that many bytes would leave too little for Raft, or for the journal. borrowed says
// that they are temporary, and may take the space of its next compaction.
func (s *Saver) checkSpace(dir string, bytes int64, borrowed bool) error {
	free, total := s.opt.Space(dir)
	kept := journal.ReserveOf(total)
	if s.opt.Journal != nil {
		kept = max(kept, s.opt.Journal.KeptFree(borrowed))
	}
	if total > 0 && free-bytes < kept {
		return fmt.Errorf("no space left on the disk, where the node keeps %s free for its own files", humanize.Bytes(kept))
	}
	return nil
}

var errStreams = errors.New("too many clients are reading an RDB file from this node")

// Stream takes a snapshot and passes it to send, for a client. The RDB file is not involved.
func (s *Saver) Stream(ctx context.Context, functionsOnly bool, send func(*backup.Backup) error) error {
	select {
	case s.streaming <- struct{}{}:
		defer s.streaming.release()
	default:
		return errStreams
	}
	b, _, err := s.capture(ctx, s.opt.Config().Dir, functionsOnly, false)
	if err != nil {
		return err
	}
	defer s.discard(b)
	return send(b)
}
