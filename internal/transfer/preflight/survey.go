// Package preflight finds out whether an import can succeed, and changes neither its source nor its target. It tries
// each value locally (survey.go), adds up the memory by slot (usage.go), and probes the users' rights (rights.go).
package preflight

import (
	"context"
	"sync"

	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/scan"
	"github.com/ringcache/ringcache/server/replay"
)

const (
	// A value above either limit keeps its estimated size, because a trial needs it in memory several times.
	maxTrialBytes    = 2 << 20
	maxTrialElements = 1 << 17

	// maxPageBytes bounds the key names that wait for Survey.OnKeys.
	maxPageBytes = 1 << 20
)

// Survey is the transfer.Inspector of one pass over the source.
type Survey struct {
	// OnKeys, if set, gets the names of all keys, a page at a time.
	OnKeys func(ctx context.Context, db int, keys []string) error

	mu        sync.Mutex
	trial     *replay.Trial
	usage     Usage
	payload   []byte
	page      []string
	pageDB    int
	pageBytes int
}

// NewSurvey returns a Survey for a target with these settings. It must be closed.
func NewSurvey(target transfer.Settings) *Survey {
	s := &Survey{trial: replay.NewTrial()}
	if target.CompressesValues {
		s.trial.CompressValues()
	}
	return s
}

// Close frees the memory.
func (s *Survey) Close() { s.trial.Close() }

// Library implements transfer.Inspector.
func (*Survey) Library(ctx context.Context, code string) error {
	return replay.CheckLibrary(ctx, []byte(code))
}

// Key implements transfer.Inspector.
func (s *Survey) Key(ctx context.Context, e *transfer.Entry, estimate int64) (memory int64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if memory = estimate; fitsTrial(e) {
		s.payload = e.Payload.AppendTo(s.payload[:0])
		if memory, err = s.trial.Restore(e.Key, s.payload, e.ExpireAt != 0); err != nil {
			return 0, transfer.CorruptValue(e, err)
		}
	} else {
		s.usage.Estimated += estimate
	}
	if s.usage.add(e.DB, e.Key, memory); s.OnKeys == nil {
		return memory, nil
	}
	if e.DB != s.pageDB || len(s.page) == scan.PageKeys || s.pageBytes > maxPageBytes {
		err = s.flush(ctx)
	}
	s.page, s.pageDB, s.pageBytes = append(s.page, string(e.Key)), e.DB, s.pageBytes+len(e.Key)
	return memory, err
}

func fitsTrial(e *transfer.Entry) bool {
	return max(e.Size, int64(e.Payload.Len()+len(e.Key))) <= maxTrialBytes && e.Elements <= maxTrialElements
}

func (s *Survey) flush(ctx context.Context) error {
	page := s.page
	if s.page, s.pageBytes = nil, 0; len(page) == 0 {
		return nil
	}
	return s.OnKeys(ctx, s.pageDB, page)
}

// Finish ends the pass, and returns the memory of its keys.
func (s *Survey) Finish(ctx context.Context) (*Usage, error) { return &s.usage, s.flush(ctx) }
