package main

import (
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// Consent.
//
// Some findings of the checks do not prove that an import will fail, and scripts rely on such calls. So only --strict
// refuses them. Otherwise cachectl warns, and asks before the first write if a person can answer.

// doubt returns a finding with its remedy under --strict, and otherwise warns of the finding.
func (j *importJob) doubt(finding error, remedy string) error {
	if j.flags.Strict {
		return fmt.Errorf("%w; %s", finding, remedy)
	}
	j.warnAndAsk("%v", finding)
	return nil
}

// warnAndAsk prints a warning, which awaitConsent will ask about.
func (j *importJob) warnAndAsk(format string, args ...any) {
	j.warn(format, args...)
	j.needsConsent = true
}

// awaitConsent asks whether to go on despite the warnings.
func (j *importJob) awaitConsent() error {
	unattended := j.flags.Yes || j.flags.DryRun || j.json
	if !j.needsConsent || unattended || !j.hasKeyboard() {
		return nil
	}
	return j.confirm("Type yes to continue: ")
}

// hasKeyboard reports whether the process runs in the foreground of a terminal. In the background, as under
// timeout(1), a read would suspend it.
func (e *env) hasKeyboard() bool {
	foreground, err := unix.IoctlGetInt(int(os.Stdin.Fd()), unix.TIOCGPGRP)
	return e.tty && err == nil && foreground == syscall.Getpgrp()
}
