package dumpfile

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/config"
)

const (
	checkInterval = time.Second
	// restFactor is how many times its own duration the rules wait after a save. Each one reads the whole cluster.
	restFactor = 10
	// retryAfter is the least time that the rules wait after a failure.
	retryAfter = time.Minute
)

// Watch starts to apply the rules. Call it after the node has loaded its keys and closed the file.
// mayBeStale says that the file may lack writes from before this start.
func (s *Saver) Watch(mayBeStale bool) {
	c, _ := s.look()
	if s.saving.acquire(s.requests) == nil {
		_ = os.Remove(filepath.Join(c.Dir, partialName)) // of a killed process
		s.recorded = s.opt.Changes(false)
		_ = s.record(&c) // see recordWhenIdle
		s.saving.release()
	}
	at := s.opt.Changes(false)
	s.mu.Lock()
	if s.status.Saves == 0 {
		s.saved, s.unverified, s.known = changes{at, at}, mayBeStale, s.status.Modified
	}
	s.mu.Unlock()
	s.opt.Go(func() {
		for pause(s.requests, checkInterval); s.requests.Err() == nil; pause(s.requests, checkInterval) {
			s.recordWhenIdle(s.requests)
			if c, exists := s.look(); exists && s.due(s.rules(&c)) {
				s.refresh()
			}
		}
	})
}

// rules returns those that apply.
func (s *Saver) rules(c *Config) []config.SaveRule {
	if len(c.DefaultRules) > 0 && !s.foreign.Load() && s.opt.AloneWithJournal() {
		return c.DefaultRules
	}
	return c.Rules
}

// due reports whether a rule asks for a save now.
func (s *Saver) due(rules []config.SaveRule) bool {
	s.mu.Lock()
	status, rested := s.status, time.Since(s.ended)
	s.mu.Unlock()
	if rested < restFactor*status.LastTook || status.Problem != "" && rested < retryAfter {
		return false
	}
	rules = slices.DeleteFunc(slices.Clone(rules), func(r config.SaveRule) bool { return time.Since(status.Last) < r.After })
	if len(rules) == 0 || !s.opt.Serving() {
		return false
	}
	changed := s.Status(true).Changes
	if status.Saves == 0 { // nobody has counted the changes before this process
		changed = max(changed, 1)
	}
	return slices.ContainsFunc(rules, func(r config.SaveRule) bool { return changed >= r.Changes })
}

// refresh saves for a rule, unless a command does.
func (s *Saver) refresh() {
	ctx, cancel := context.WithCancel(s.requests)
	defer cancel()
	s.mu.Lock()
	idle := s.requested == 0
	if idle {
		s.cancelRefresh = cancel
	}
	s.mu.Unlock()
	if idle {
		_ = s.save(ctx, func() { s.cancelRefresh = nil }) // the log and Status have the error
	}
}

// Outdated reports whether the node is responsible for a file that lacks its changes. That includes one that
// was put there while the node ran, which the next start would load.
func (s *Saver) Outdated() bool {
	c, exists := s.look()
	s.mu.Lock()
	unverified := s.unverified || !s.status.Modified.Equal(s.known)
	s.mu.Unlock()
	return exists && len(s.rules(&c)) > 0 && (unverified || s.Status(false).Changes > 0)
}

// SkipFinalSave implements the option NOSAVE of SHUTDOWN.
func (s *Saver) SkipFinalSave(skip bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noFinalSave = skip
}

// Finish ends all saves. If the node is its cluster's only one, it then brings the rules' file up to date, as Redis
// does. Other nodes do not, because a rolling restart would wait for a snapshot of the whole cluster at each node.
func (s *Saver) Finish(ctx context.Context, alone bool) {
	s.stop()
	s.mu.Lock()
	skip := s.noFinalSave
	s.mu.Unlock()
	if !skip { // to copy a backup and then stop with NOSAVE restores a Redis
		s.recordWhenIdle(ctx)
	}
	switch {
	case skip || !s.Outdated():
	case alone && s.opt.Serving():
		_ = s.save(ctx, func() {}) // the log has the error, and the journal the keys
	default:
		status := s.Status(false)
		s.opt.Logger.Warn("the RDB file lacks the latest writes; SHUTDOWN SAVE or cachectl backup writes a current one",
			"file", status.Name, "written", status.Modified)
	}
}
