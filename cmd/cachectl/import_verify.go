package main

import (
	"fmt"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/transfer/verify"
)

// verify compares the source with the target, and fails if they differ.
func (j *importJob) verify() error {
	r, err := j.compare()
	j.report.Verify = &r
	for _, d := range r.Differences {
		j.show("  %s", d)
	}
	if more := r.Total - int64(len(r.Differences)); more > 0 {
		j.show("  and %d more", more)
	}
	for _, note := range r.Notes {
		j.warn("%s", note)
	}
	switch keys := counted(int(r.Keys), "key"); {
	case err != nil:
		return fmt.Errorf("verification stopped after %s: %w", keys, err)
	case !r.Equal():
		return fmt.Errorf("verification of %s found %s", keys, counted(int(r.Total), "difference"))
	default:
		j.show("Verified %s: no differences.", keys)
		return nil
	}
}

func (j *importJob) compare() (verify.Report, error) {
	var progress atomic.Pointer[passProgress]
	progress.Store(&passProgress{inKeys: true})
	defer j.showPass("compared", func() passProgress { return *progress.Load() })()
	o := verify.Options{
		Filter: j.filter, SpoolDir: j.flags.SpoolDir, AllowExtra: j.flags.Merge, SkipUnsupported: j.flags.SkipUnsupported,
		Level:    j.level,
		Progress: func(keys, done, total int64) { progress.Store(&passProgress{keys, done, total, j.file == nil}) },
	}
	if j.file == nil {
		return verify.Live(j.ctx, j.servers, j.target, o)
	}
	if !j.flags.VerifyOnly {
		if err := j.file.Rewind(); err != nil {
			return verify.Report{}, err
		}
	}
	return verify.Snapshot(j.ctx, j.file, j.target, o)
}
