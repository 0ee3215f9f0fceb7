package main

import (
	"fmt"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/humanize"
	"github.com/ringcache/ringcache/internal/transfer"
)

// How often an import shows its progress.
const (
	progressRedrawInterval = 200 * time.Millisecond
	progressLogInterval    = 5 * time.Second
)

// keyProgress is the progress of one pass over the source.
type keyProgress struct {
	keys        int64
	done, total int64 // in any unit; total is 0 if unknown
}

// runImport runs im, and shows its progress. verb says what happens to the keys.
func (e *env) runImport(verb string, im *transfer.Import, sources ...transfer.Source) (transfer.Counts, error) {
	defer e.showProgress(verb, func() keyProgress { return progressOf(im.Counts().Keys, sources...) })()
	err := im.Run(e.ctx, sources...)
	return im.Counts(), err
}

func progressOf(keys int64, sources ...transfer.Source) keyProgress {
	p := keyProgress{keys: keys}
	for _, s := range sources {
		done, total := s.Progress()
		if total == 0 && done > 0 {
			return keyProgress{keys: keys}
		}
		p.done, p.total = p.done+min(done, total), p.total+total
	}
	return p
}

// showProgress draws a bar on a terminal, and otherwise prints lines on stderr, until stop is called.
func (e *env) showProgress(verb string, current func() keyProgress) (stop func()) {
	return e.showProgressText(func(elapsed time.Duration) (keyProgress, string) {
		p := current()
		return p, fmt.Sprintf("%s %s, %.0f/s", counted(int(p.keys), "key"), verb, float64(p.keys)/elapsed.Seconds())
	})
}

// showProgressText is showProgress with any text beside the bar.
func (e *env) showProgressText(current func(elapsed time.Duration) (p keyProgress, detail string)) (stop func()) {
	if e.json {
		return func() {}
	}
	b, interval := new(bar), progressLogInterval // without a terminal, b only estimates the time left
	if e.redraws() {
		b, interval = e.newBar(), progressRedrawInterval
	}
	start, stopped := time.Now(), make(chan struct{})
	b.eta(start, 0, 0)
	var shown sync.WaitGroup
	shown.Go(func() {
		for {
			select {
			case <-stopped:
				return
			case now := <-time.After(interval):
				p, detail := current(now.Sub(start))
				e.drawProgress(b, p, detail)
			}
		}
	})
	return func() {
		close(stopped)
		shown.Wait()
		if e.redraws() {
			b.end("")
		}
	}
}

func (e *env) drawProgress(b *bar, p keyProgress, detail string) {
	switch {
	case e.redraws() && p.total > 0:
		b.show(int(p.done), int(p.total), detail)
	case e.redraws():
		b.put("\r" + detail + eraseLine)
	case p.total > 0:
		if left := b.eta(time.Now(), int(p.done), int(p.total)); left > 0 {
			detail += ", " + humanize.Duration(max(left, time.Second)) + " left"
		}
		fmt.Fprintf(e.stderr, "%d%%: %s\n", 100*p.done/p.total, detail)
	default:
		fmt.Fprintln(e.stderr, detail)
	}
}
