package dumpfile

import (
	"context"

	"github.com/ringcache/ringcache/internal/takeover"
)

// record updates the takeover's record of Redis's files. The caller must hold s.saving.
func (s *Saver) record(c *Config) error {
	if c.Watched == (takeover.Names{}) { // the node has no data directory
		return nil
	}
	return takeover.Update(c.Dir, c.Watched, s.opt.AloneWithJournal())
}

// recordWrites keeps a file that has appeared beside the running node from displacing the journal's later writes.
func (s *Saver) recordWrites(ctx context.Context) {
	if s.saving.acquire(ctx) != nil {
		return
	}
	defer s.saving.release()
	c, now := s.opt.Config(), s.opt.Changes(false)
	if now != s.recorded && s.record(&c) == nil { // a failure is retried, and the journal reports a failing disk
		s.recorded = now
	}
}
