package main

import (
	"time"

	"github.com/ringcache/ringcache/internal/progress"
	"github.com/ringcache/ringcache/internal/transfer"
)

// passProgress is the progress of one pass over the source.
type passProgress struct {
	keys        int64
	done, total int64 // total is 0 if unknown
	inKeys      bool  // they count keys, and not bytes
}

// runImport runs im, and shows its progress. verb says what happens to the keys.
func (e *env) runImport(verb string, im *transfer.Import, sources ...transfer.Source) (transfer.Counts, error) {
	defer e.showPass(verb, func() passProgress { return progressOf(im.Counts().Totals, sources...) })()
	err := im.Run(e.ctx, sources...)
	return im.Counts(), err
}

// progressOf returns the bytes that the sources have read. If one knows only its keys, the bytes of the keys so far
// stand in.
func progressOf(sofar transfer.Totals, sources ...transfer.Source) passProgress {
	p := passProgress{keys: sofar.Keys}
	countsKeys, unknown := false, false
	for _, s := range sources {
		done, total := s.Progress()
		_, isKeyCounter := s.(transfer.KeyCounter)
		countsKeys, unknown = countsKeys || isKeyCounter, unknown || total == 0 && done > 0
		p.done, p.total = p.done+done, p.total+max(done, total)
	}
	if unknown {
		p.total = 0
	}
	if countsKeys {
		p.done, p.total = sofar.Bytes, progress.Extrapolate(sofar.Bytes, p.done, p.total)
	}
	return p
}

// showPass shows the progress of a pass until stop is called.
func (e *env) showPass(verb string, current func() passProgress) (stop func()) {
	var rate progress.Estimator
	return e.watchProgress(func(now time.Time) (float64, string) {
		p := current()
		f, keys := rate.Observe(now, p.done, p.total), counted(int(p.keys), "key")+" "+verb
		if p.inKeys {
			return shareOf(f), withTimeLeft(keys, f)
		}
		return shareOf(f), f.String() + detailSeparator + keys
	})
}

// withTimeLeft completes the text of an operation that counts no bytes.
func withTimeLeft(text string, f progress.Figures) string {
	if left := f.TimeLeft(); left != "" {
		return text + ", " + left
	}
	return text
}
