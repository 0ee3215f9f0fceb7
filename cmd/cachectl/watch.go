package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/alecthomas/kong"
	"golang.org/x/term"
)

// watchFlags are embedded by the commands that support --watch.
type watchFlags struct {
	Watch    bool     `short:"w" help:"Refresh the output until you press q or Ctrl-C."`
	Interval interval `default:"2s" help:"Refresh interval."`
}

// repeats returns the refresh interval, or 0 for a single run.
func (w *watchFlags) repeats(*env) time.Duration {
	if !w.Watch {
		return 0
	}
	return time.Duration(w.Interval)
}

type interval time.Duration

// minInterval keeps a typo from overloading the cluster.
const minInterval = 100 * time.Millisecond

// UnmarshalText reads a time with its unit, or a number of seconds.
func (i *interval) UnmarshalText(text []byte) error {
	d, err := time.ParseDuration(string(text))
	if err != nil {
		d, err = time.ParseDuration(string(text) + "s")
	}
	if err != nil || d < minInterval {
		return fmt.Errorf("%q must be a duration of at least %s, such as 2s", text, minInterval)
	}
	*i = interval(d)
	return nil
}

// runChosen runs the selected subcommand, repeatedly if it is being watched.
func (e *env) runChosen(chosen *kong.Context) error {
	cmd, ok := chosen.Selected().Target.Addr().Interface().(interface {
		repeats(*env) time.Duration
		Run(*env) error
	})
	if !ok || cmd.repeats(e) == 0 {
		return chosen.Run(e)
	}
	return e.repeat("cachectl "+chosen.Selected().Path(), cmd.repeats(e), cmd.Run)
}

// repeat calls run periodically until the user quits, redrawing in place on a terminal. It fails if the first run fails
// without output. Later errors are only displayed, since the node may come back.
func (e *env) repeat(title string, every time.Duration, run func(*env) error) error {
	ctx, cancel := context.WithCancel(e.ctx)
	defer cancel()
	tick := time.NewTicker(every)
	defer tick.Stop()
	for first := true; ; first = false {
		var shown bytes.Buffer
		once := *e
		once.ctx, once.stdout = ctx, &shown
		failure := run(&once)
		select {
		case <-ctx.Done():
			return nil
		default:
		}
		switch {
		case first && failure != nil && shown.Len() == 0:
			return failure
		case first && e.redraws():
			defer e.enterAltScreen(cancel)()
		}
		if err := e.showAgain(fmt.Sprintf("%s, every %s", title, every), &shown, failure, first); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// showAgain displays one result of a repeated command. It returns only write errors.
func (e *env) showAgain(title string, shown *bytes.Buffer, failure error, first bool) (err error) {
	if !e.redraws() {
		if !first && !e.json {
			fmt.Fprintln(e.stdout)
		}
		if _, err = shown.WriteTo(e.stdout); failure != nil {
			fail(e.stderr, exitFailed, failure)
		}
		return err
	}
	lines := []string{e.paint(bold, title) + "   " + time.Now().Format(time.TimeOnly) + "   press q to quit", ""}
	if failure != nil {
		var line strings.Builder
		fail(&line, exitFailed, failure)
		lines[1] = e.paint(red, strings.TrimSpace(line.String()))
	}
	lines = append(lines, strings.Split(strings.TrimRight(shown.String(), "\n"), "\n")...)
	if _, height := e.size(); len(lines) > height {
		lines = append(lines[:height-1], fmt.Sprintf("... and %d more lines", len(lines)-height+1))
	}
	// Erase each line before writing it: erasing after a full-width line would remove its last character.
	_, err = io.WriteString(e.stdout, cursorHome+eraseLine+strings.Join(lines[:len(lines)-1], "\r\n"+eraseLine)+"\r\n"+eraseBelow+lines[len(lines)-1])
	return err
}

// enterAltScreen switches to the alternate screen and calls quit on q or Ctrl-C. Its result restores the terminal.
func (e *env) enterAltScreen(quit func()) (restore func()) {
	fmt.Fprint(e.stdout, enterScreen)
	leave := func() { fmt.Fprint(e.stdout, leaveScreen) }
	keyboard := int(os.Stdin.Fd())
	if e.file == nil || !term.IsTerminal(keyboard) {
		return leave
	}
	before, err := term.MakeRaw(keyboard)
	if err != nil {
		return leave // without raw mode, q does not quit, but Ctrl-C still does
	}
	go func() { // may stay blocked in Read until the process exits
		defer quit()
		const quitKeys = "qQ\x03\x04" // \x03 and \x04 are Ctrl-C and Ctrl-D
		for keys := make([]byte, 64); ; {
			if n, err := os.Stdin.Read(keys); err != nil || bytes.ContainsAny(keys[:n], quitKeys) {
				return
			}
		}
	}()
	return func() {
		_ = term.Restore(keyboard, before) // it fails only if the terminal is gone
		leave()
	}
}
