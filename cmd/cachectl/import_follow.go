package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"golang.org/x/term"

	"github.com/ringcache/ringcache/internal/humanize"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/follow"
)

// How often --follow shows the lag.
const (
	lagRedrawInterval = 500 * time.Millisecond
	lagLogInterval    = 5 * time.Second
)

// cutOverWord must be typed to cut over. Enter alone may have been pressed by chance during a long snapshot.
const cutOverWord = "cutover"

// armCutOver begins to listen for SIGUSR1, so that a request during the snapshot is not lost.
func (e *env) armCutOver() (disarm func()) {
	e.cutOver, disarm = signal.NotifyContext(context.Background(), syscall.SIGUSR1)
	return disarm
}

// follow applies the source's writes and shows the lag, until the user cuts over. armCutOver must have been called.
func (e *env) follow(s *follow.Session, t *transfer.Target, f transfer.Filter, merge bool) (follow.Status, error) {
	cutOver, request := context.WithCancel(e.cutOver)
	defer request()
	how := fmt.Sprintf("run `kill -USR1 %d`", os.Getpid())
	if e.tty && term.IsTerminal(int(os.Stdin.Fd())) {
		how = "type `" + cutOverWord + "` and Enter, or " + how
		signal.Ignore(syscall.SIGTTIN) // reading must not suspend a background job
		go awaitCutOverWord(bufio.NewScanner(os.Stdin), request)
	}
	if !e.json {
		fmt.Fprintf(e.stderr, "Following the source. To cut over, stop its writers, then %s.\n", how)
	}
	ended := make(chan error, 1)
	go func() { ended <- s.Run(follow.Options{Target: t, Filter: f, Merge: merge}, cutOver.Done()) }()

	interval := lagLogInterval
	if e.redraws() {
		interval = lagRedrawInterval
		fmt.Fprintln(e.stdout) // the line for the lag
	}
	var before follow.Status
	for {
		now := s.Status()
		e.showLag(now, float64(now.Commands-before.Commands)/interval.Seconds(), cutOver.Err() != nil)
		before = now
		select {
		case <-time.After(interval):
		case err := <-ended:
			if now = s.Status(); now.Unchecked > 0 && !e.json {
				fmt.Fprintf(e.stderr, "cachectl: a node failure lost the replies to %d applied commands; "+
					"only --verify shows whether one was an error\n", now.Unchecked)
			}
			return now, err
		}
	}
}

func awaitCutOverWord(lines *bufio.Scanner, request func()) {
	for lines.Scan() {
		if strings.TrimSpace(lines.Text()) == cutOverWord {
			request()
			return
		}
	}
}

// showLag reports the progress on stderr or, on a terminal, in the line above the one that the user types in.
func (e *env) showLag(s follow.Status, rate float64, draining bool) {
	const toLineAbove, back = "\x1b7\x1b[A\r", "\x1b8"
	state := "following"
	if draining {
		state = "draining"
	}
	line := fmt.Sprintf("%s: lag %s, %.1f s; %d commands applied, %.0f/s",
		state, humanize.Bytes(s.LagBytes), float64(s.LagMillis)/1000, s.Commands, rate)
	switch {
	case e.json:
		_ = json.NewEncoder(e.stderr).Encode(struct {
			State string `json:"state"`
			follow.Status
		}{state, s})
	case e.redraws():
		width, _ := e.size()
		fmt.Fprint(e.stdout, toLineAbove+line[:min(len(line), width-1)]+eraseLine+back)
	default:
		fmt.Fprintln(e.stderr, line)
	}
}
