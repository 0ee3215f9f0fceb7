package persistence

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

const (
	// checkInterval is how often the supervisor checks the size of a journal that is on.
	checkInterval = 100 * time.Millisecond
	// The wait after a failed job doubles from minRetry to maxRetry.
	minRetry, maxRetry = time.Second, 30 * time.Second
)

// supervisor decides what the journal does next, and runs one job at a time. It never waits for the disk itself.
type supervisor struct {
	*Manager
	*Host

	resumes   bool // the stored journal can be continued
	settled   bool // the journal has been turned on or off since the start, and the last job has not failed
	logged    journal.State
	retryAt   time.Duration
	retry     time.Duration
	measureAt time.Duration // see idleMeasureInterval

	recorder *replication.Recorder // nil while the journal is off; only the running job uses it

	space struct {
		sync.Mutex // precedes the journal's lock
		budget     budget
	}
}

// job is work of the supervisor that waits for the disk.
type job struct {
	on     bool // it needs Config.On to have this value
	cancel context.CancelFunc
	done   chan error
}

// start starts the supervisor, and waits until the journal is ready for the node's first writes, or has failed.
func (s *supervisor) start() {
	ready := make(chan struct{})
	s.Go(func() { s.run(ready) })
	<-ready
}

func (s *supervisor) run(ready chan struct{}) {
	var running *job
	started := false // the first job has ended; a compaction that follows must not delay the node
	tick := time.NewTimer(checkInterval)
	defer tick.Stop()
	for {
		config := s.Config()
		s.journal.SetPolicy(config.Policy)
		if running != nil && (running.on != config.On || s.Context.Err() != nil) {
			running.cancel()
			<-running.done //nolint:errcheck // it was cancelled
			running = nil
		}
		s.checkSpace()
		status := s.journal.Status()
		s.logState(&status)
		if running == nil && s.Context.Err() == nil {
			running = s.nextJob(config, &status)
		}
		if ready != nil && (started || running == nil || !config.On || status.State == journal.Failed) {
			close(ready)
			ready = nil
		}
		if s.Context.Err() != nil && running == nil {
			return
		}
		var done chan error
		if running != nil {
			done = running.done
		}
		if config.On || !s.settled {
			tick.Reset(checkInterval)
		}
		select {
		case <-s.Context.Done():
		case <-s.wake:
		case <-tick.C:
		case err := <-done:
			running.cancel()
			running, started = nil, true
			s.jobEnded(err)
		}
	}
}

// nextJob starts the job that is due, if any.
func (s *supervisor) nextJob(config Config, status *journal.Status) *job {
	var work func(context.Context) error
	switch {
	case !config.On && (status.State != journal.Off || !s.settled && clock.Mono() >= s.retryAt):
		work = s.turnOff
	case !config.On:
		return nil
	case s.resumes:
		work = s.resume
	case s.isRequested(), status.State == journal.Off:
		work = s.snapshot
	case clock.Mono() < s.retryAt:
		return nil
	case status.State == journal.Starting, status.Incomplete, status.State == journal.OK && s.shouldCompact():
		work = s.snapshot
	default:
		return nil
	}
	s.resumes, s.settled = false, true
	ctx, cancel := context.WithCancel(s.Context)
	j := &job{on: config.On, cancel: cancel, done: make(chan error, 1)}
	s.Go(func() { j.done <- work(ctx) })
	return j
}

func (s *supervisor) jobEnded(err error) {
	if err == nil {
		s.retry, s.retryAt = 0, 0
		return
	}
	if errors.Is(err, errNoSpace) && s.journal.State() == journal.OK {
		return // the next compaction starts as soon as it fits
	}
	s.retry = min(max(2*s.retry, minRetry), maxRetry)
	s.retryAt, s.settled = clock.Mono()+s.retry, false
	s.opt.Logger.Error("could not write the journal", "err", err, "retry_in", s.retry)
}

func (s *supervisor) logState(status *journal.Status) {
	was, log := s.logged, s.opt.Logger
	switch s.logged = status.State; {
	case was == status.State:
	case status.State == journal.Failed:
		log.Error("the journal has failed: slots with replicas fail over, and writes to the others are refused until the disk works",
			"err", status.Problem)
	case status.State == journal.OK && was == journal.Failed:
		log.Info("the journal works again")
	case status.State == journal.OK:
		log.Info("the journal is on", "bytes", status.Bytes)
	case status.State == journal.Off:
		log.Warn("appendonly is off, so the journal is deleted")
	}
}

func (s *supervisor) startRecording() {
	if s.recorder == nil {
		s.wasOn.Store(true)
		s.recorder = s.Replicator.Record(s.journal)
	}
}

func (s *supervisor) resume(ctx context.Context) error {
	s.startRecording()
	return s.journal.Resume(ctx)
}

func (s *supervisor) turnOff(ctx context.Context) error {
	if s.recorder != nil {
		s.recorder.Stop()
		s.recorder = nil
	}
	s.edit(func(*Snapshots) { s.mu.requested = false })
	return s.journal.TurnOff(ctx)
}
