package main

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/progress"
)

const (
	progressRedrawInterval = 200 * time.Millisecond
	progressLogInterval    = 5 * time.Second
	// minLoggedBytes is the size from which the cluster's operations get lines on stderr. Smaller ones take an instant.
	minLoggedBytes = 16 << 20
	// maxOperations is how many of the cluster's operations are listed. After a restart, each node has one.
	maxOperations = 5
	// unknownShare stands for the share of an operation whose total is unknown.
	unknownShare = -1
)

// progressView shows progress: as a bar on a terminal, else as lines on stderr, and not at all with -o json.
type progressView struct {
	e      *env
	bar    *bar      // nil until there is something to draw
	logged time.Time // the last line, or the start
}

// newProgressView returns a view whose end must be called before anything else is printed.
func (e *env) newProgressView() *progressView { return &progressView{e: e, logged: time.Now()} }

// show may be called at any rate. share is from 0 to 1, or unknownShare.
func (v *progressView) show(share float64, text string) {
	switch {
	case v.e.redraws():
		if v.bar == nil {
			v.bar = v.e.newBar()
		}
		v.bar.show(share, text)
	case !v.e.json && time.Since(v.logged) >= progressLogInterval:
		if v.logged = time.Now(); share != unknownShare {
			text = fmt.Sprintf("%d%%: %s", int(100*share), text)
		}
		fmt.Fprintln(v.e.stderr, text)
	}
}

// end erases the bar.
func (v *progressView) end() { v.endWith("") }

// endWith replaces the bar, if there is one, with a text.
func (v *progressView) endWith(text string) {
	if v.bar != nil {
		v.bar.end(text)
		v.bar = nil
	}
}

// showCluster shows the cluster's operations, followed by state. If it reports none, as older nodes never do, a
// terminal still shows state.
func (v *progressView) showCluster(s *client.Status, state string) {
	var all progress.Figures
	for i := range s.Operations {
		all.Done, all.Total = all.Done+s.Operations[i].BytesDone, all.Total+s.Operations[i].Bytes
	}
	if v.e.redraws() || all.Total >= minLoggedBytes {
		v.show(shareOf(all), strings.Join(append(operationTexts(s), state), detailSeparator))
	}
}

func shareOf(f progress.Figures) float64 {
	if f.Total <= 0 {
		return unknownShare
	}
	return f.Share()
}

func figuresOf(p client.Progress) progress.Figures {
	return progress.Figures{Done: p.BytesDone, Total: p.Bytes, Rate: p.BytesPerSec}
}

// operationTexts describes the first of the cluster's operations, like "repair: 1.2GB of 2GB, 110MB/s, 8s left".
func operationTexts(s *client.Status) (texts []string) {
	for i := range s.Operations {
		if i == maxOperations {
			return append(texts, counted(len(s.Operations)-i, "more operation"))
		}
		texts = append(texts, plain(s.Operations[i].Name)+": "+figuresOf(s.Operations[i].Progress).String())
	}
	return texts
}

// showOperations prints the lines of status and top about the cluster's operations.
func (e *env) showOperations(s *client.Status) {
	for _, text := range operationTexts(s) {
		fmt.Fprintln(e.stdout, "running", text)
	}
}

// watchProgress shows the progress of cachectl's own work, from another goroutine, until stop is called.
func (e *env) watchProgress(current func(now time.Time) (share float64, text string)) (stop func()) {
	view, stopped := e.newProgressView(), make(chan struct{})
	current(time.Now()) // the first sample for the rate
	var shown sync.WaitGroup
	shown.Go(func() {
		defer view.end()
		for {
			select {
			case <-stopped:
				return
			case now := <-time.After(progressRedrawInterval):
				view.show(current(now))
			}
		}
	})
	return func() {
		close(stopped)
		shown.Wait()
	}
}
