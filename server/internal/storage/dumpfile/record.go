package dumpfile

import (
	"context"

	"github.com/ringcache/ringcache/internal/takeover"
)

// record updates the takeover's record of Redis's files, each second and around each save. So a file that has appeared
// while the node runs does not displace the journal's later writes. The caller must hold s.saving.
func (s *Saver) record(c *Config) error {
	if c.Watched == (takeover.Names{}) { // the node has no data directory
		return nil
	}
	now := s.opt.Changes(false)
	outdates := now != s.recorded && s.opt.AloneWithJournal()
	standing, err := takeover.Update(c.Dir, c.Watched, outdates)
	if s.foreign.Store(standing.IsForeign()); outdates && err == nil {
		s.recorded = now
	}
	return err
}

// recordWhenIdle waits for a running save first.
func (s *Saver) recordWhenIdle(ctx context.Context) {
	if s.saving.acquire(ctx) != nil {
		return
	}
	defer s.saving.release()
	c := s.opt.Config()
	_ = s.record(&c) // the next call retries, and the journal reports a failing disk
}
