package follow

import "github.com/ringcache/ringcache/internal/transfer"

// Spool receives all snapshots, so that they can be read repeatedly while the source makes each only once. It must
// precede the first read.
func (s *Session) Spool(spool transfer.Spool) error {
	return s.each(func(sh *shard) (err error) {
		if sh.spooled, err = spool.Copy(sh.Addr, sh.replica.Snapshot()); err == nil {
			sh.snapshot.Source = sh.spooled
		}
		return err
	})
}

// Rewind makes spooled snapshots that were read to their end start from the beginning.
func (s *Session) Rewind() error {
	return s.each(func(sh *shard) error {
		sh.snapshot = &snapshot{Source: sh.spooled, shard: sh, expected: sh.snapshot.keys.Load()}
		return sh.spooled.Rewind()
	})
}

// freeSnapshots releases the disk space that Spool has taken.
func (s *Session) freeSnapshots() {
	for _, sh := range s.shards {
		if sh.spooled != nil {
			_ = sh.spooled.Close()
		}
	}
}
