package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/internal/progress"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/backup"
)

type backupCmd struct {
	File string `arg:"" predictor:"file" help:"The RDB file to write, or - for standard output."`

	Keep *int `placeholder:"N" help:"Keep N backups: the newest as FILE, and older ones as FILE.TIME. Implies --strict. Default for a regular file: RINGCACHE_BACKUP_KEEP."`
	shrinkFlags
	SpoolDir string `placeholder:"DIR" predictor:"file" help:"Directory for temporary files. Default: that of the file; with -, the temporary directory."`
	Yield    bool   `help:"Never slow down clients' writes. The backup then fails if they keep outpacing it."`
}

func (*backupCmd) Help() string {
	return `Writes all databases, TTLs and functions while clients keep working. The file also loads in redis-server. An older
file of that name is replaced only by a complete backup. If that is empty or far smaller, the older file stays as
FILE.displaced.TIME. With -, the report goes to standard error.

    cachectl backup cache.rdb --keep 7
    cachectl backup - | gzip > cache.rdb.gz`
}

func (c *backupCmd) Validate() error {
	switch {
	case c.File == "":
		return errors.New("name the file to write, or - for standard output")
	case c.Keep == nil:
	case *c.Keep < 1 || *c.Keep > maxKeep:
		return fmt.Errorf("--keep must be from 1 to %d", maxKeep)
	case c.File == transfer.Stdin:
		return errKeepNeedsFile
	}
	return nil
}

var errKeepNeedsFile = errors.New("--keep needs a regular file")

// keepVariable is for container schedules, whose image may be of a release that rejects --keep.
const keepVariable = "RINGCACHE_BACKUP_KEEP"

// generations returns the number of backups to keep, or 0 if none is set.
func (c *backupCmd) generations(regularFile bool) (int, error) {
	text := os.Getenv(keepVariable)
	switch {
	case c.Keep != nil && !regularFile:
		return 0, errKeepNeedsFile
	case c.Keep != nil:
		return *c.Keep, nil
	case text == "", !regularFile:
		return 0, nil
	}
	if n, err := strconv.Atoi(text); err == nil && n >= 1 && n <= maxKeep {
		return n, nil
	}
	return 0, fmt.Errorf("%s must be from 1 to %d", keepVariable, maxKeep)
}

// backupReport is the output of backup and export with -o json, also after a failure.
type backupReport struct {
	OK       bool     `json:"ok"`
	Error    string   `json:"error,omitempty"`
	Warnings []string `json:"warnings,omitempty"`

	File      string  `json:"file"`
	Displaced string  `json:"displaced,omitempty"` // the new name of a far larger file that had that name
	Bytes     int64   `json:"bytes"`
	Seconds   float64 `json:"seconds"`
	backup.Result
}

func (r *backupReport) contents() string {
	return contentsText(&transfer.Counts{Totals: transfer.Totals{Keys: r.Keys, Bytes: r.Bytes}, Functions: r.Functions})
}

// warner returns a function that records and prints a warning.
func (r *backupReport) warner(e *env) func(error) {
	return func(err error) {
		if r.Warnings = append(r.Warnings, errorText(err)); !e.json || r.File != transfer.Stdin {
			fmt.Fprintln(e.stderr, "cachectl:", plain(errorText(err)))
		}
	}
}

func (c *backupCmd) Run(e *env) error {
	return writeRDB(e, &c.File, c.write, func(r *backupReport) string {
		return fmt.Sprintf("Backed up %s as of %s in %.1f s, in RDB version %d.", r.contents(), r.Time.Format(time.RFC3339), r.Seconds, r.RDBVersion)
	})
}

// writeRDB runs a command that writes an RDB file, and prints its report. It changes a name of standard output to "-".
func writeRDB(e *env, file *string, write func(*env, io.Writer, *backupReport) error, success func(*backupReport) string) error {
	if !signal.Ignored(syscall.SIGHUP) { // a closed terminal must not leave a partial file
		ctx, stop := signal.NotifyContext(e.ctx, syscall.SIGHUP)
		defer stop()
		e.ctx = ctx
	}
	data := e.stdout
	if isOpenAs(*file, data) { // such as /dev/stdout, where the report would follow the RDB
		*file = transfer.Stdin
	}
	if *file == transfer.Stdin {
		if e.tty {
			return errors.New("standard output is a terminal: redirect it, or name a file")
		}
		e.stdout = e.stderr
	}
	defer limitGarbage()()
	r, start := backupReport{File: *file}, time.Now()
	err := write(e, data, &r)
	r.OK, r.Seconds = err == nil, math.Round(time.Since(start).Seconds()*1000)/1000
	if err != nil {
		r.Error = errorText(err)
	}
	switch {
	case e.json:
		return cmp.Or(err, e.writeJSON(r))
	case err == nil:
		fmt.Fprintln(e.stdout, success(&r))
	}
	return err
}

func (c *backupCmd) write(e *env, stdout io.Writer, r *backupReport) error {
	out, err := findBackupFile(c.File, stdout)
	if err != nil {
		return err
	}
	policy := replacePolicy{shrinkFlags: c.shrinkFlags}
	if policy.keep, err = c.generations(out.stream == nil); err != nil {
		return err
	}
	status, err := e.status(e.ctx)
	if err != nil {
		return err
	}
	b := &backup.Backup{Target: transfer.NewTarget(e.addr, e.login, status), SpoolDir: cmp.Or(c.SpoolDir, out.dir), Warn: r.warner(e), Yield: c.Yield}
	defer b.Close()
	defer e.showBackup(b)()
	r.Result, err = b.Capture(e.ctx)
	if unsupported(err) || strings.Contains(errorReply(err), "until all nodes are upgraded") {
		return errors.New("some nodes run a version without backups: upgrade all nodes first (`cachectl nodes` shows their versions)")
	} else if err != nil {
		return err
	}
	return policy.save(e, out, b, r)
}

// showBackup shows the progress of b's current step until stop is called.
func (e *env) showBackup(b *backup.Backup) (stop func()) {
	var rate progress.Estimator
	var step backup.Step
	return e.watchProgress(func(now time.Time) (float64, string) {
		p := b.Progress()
		if p.Step != step {
			step, rate = p.Step, progress.Estimator{}
		}
		f := rate.Observe(now, p.Done, p.Total)
		return shareOf(f), step.String() + ": " + f.String()
	})
}

// contextWriter fails once ctx has ended.
type contextWriter struct {
	ctx context.Context
	w   io.Writer
}

func (c contextWriter) Write(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.w.Write(p)
}
