package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
	"github.com/ringcache/ringcache/internal/transfer/follow"
	"github.com/ringcache/ringcache/internal/transfer/scan"
)

// memoryReportDelay is how long the nodes' memory use takes to show in their resource samples.
const memoryReportDelay = 2 * time.Second

// importJob is one run of cachectl import.
type importJob struct {
	*env
	flags  *importCmd
	filter transfer.Filter
	report importReport

	target     *transfer.Target // nil in a dry run without a cluster
	settings   transfer.Settings
	level      int                 // its protocol level, or 0 without a cluster
	evicts     bool                // a full target would evict keys instead of refusing writes
	keepsKeys  bool                // the target has keys that the import does not flush
	ownsMode   bool                // this job must turn import-mode off
	fillsCache bool                // the preflight has accepted that it evicts some imported keys
	generation transfer.Generation // before the first write

	needsConsent bool  // see warnAndAsk
	leaseDenial  error // why the user may not take a lease

	lease *transfer.Lease         // nil if none is needed or granted
	abort context.CancelCauseFunc // ends ctx during importAll

	file    sourceFile // nil if the source is servers
	servers endpoint.Topology
	session *follow.Session // nil unless they are read by PSYNC
	scans   []*scan.Source
}

func (j *importJob) run() error {
	if err := j.openTarget(); err != nil {
		return err
	}
	defer j.closeSource()
	err := j.openSource()
	switch {
	case err != nil:
	case j.flags.VerifyOnly:
		err = j.verify()
	case j.flags.DryRun:
		err = j.preflight()
	default:
		if err := j.importAll(); err != nil || !j.flags.Verify {
			return err
		}
		err = j.verify()
	}
	return j.explain(err)
}

func (j *importJob) openTarget() error {
	status, err := j.status(j.ctx)
	switch {
	case j.flags.DryRun && errors.Is(err, syscall.ECONNREFUSED): // a dry run also helps to size a future cluster
		j.warn("no node is running at %s, so the target's memory and settings are not checked", j.addr)
		return nil
	case err != nil:
		return err
	}
	j.target = transfer.NewTarget(j.addr, j.login, status)
	j.level = j.target.Level()
	if err = j.target.CheckClientPort(j.ctx); err == nil && !j.flags.VerifyOnly {
		j.settings, err = j.target.Settings(j.ctx)
	}
	return err
}

// explain adds advice to an error. It drops the cause, which fail would take for a problem with the target's login.
func (j *importJob) explain(err error) error {
	key, ok := errors.AsType[*transfer.KeyError](err)
	switch {
	case err == nil:
		return nil
	case errors.Is(context.Cause(j.ctx), transfer.ErrLeaseLost):
		return errors.New(context.Cause(j.ctx).Error())
	case j.ctx.Err() != nil:
		return errors.New("interrupted")
	case !ok:
		return errors.New(err.Error())
	}
	j.report.FailedKey = &key.Problem
	advice := ""
	switch {
	case key.Reply == nil && j.flags.Follow:
		advice = " (--dry-run lists such keys; leave them out with --exclude)"
	case key.Reply == nil:
		advice = " (--dry-run lists such keys; leave them out with --skip-unsupported, or import --exclude)"
	case strings.HasPrefix(errorReply(err), "OOM"):
		advice = " (the target is full: raise maxmemory or add nodes; --dry-run shows the memory needed)"
	}
	return errors.New(err.Error() + advice)
}

func (j *importJob) newImport() *transfer.Import {
	return &transfer.Import{
		Filter: j.filter, MaxPayload: j.settings.MaxPayload, SpoolDir: j.flags.SpoolDir, KeepExpired: j.flags.Follow,
		SkipUnsupported: j.flags.SkipUnsupported || j.flags.DryRun, Level: j.level,
	}
}

// importAll imports, and restores the target's settings. Its error says what state the target is in.
func (j *importJob) importAll() error {
	j.report.Counts = new(transfer.Counts)
	outer := j.ctx
	j.ctx, j.abort = context.WithCancelCause(outer)
	defer func() {
		j.abort(nil)
		j.ctx = outer
	}()
	err := j.copyData()
	if err == nil && j.lease != nil {
		err = j.lease.Renew(j.ctx)
	}
	if err = j.explain(err); err != nil {
		err = fmt.Errorf("%w; %s", err, j.report.soFar())
	}
	return j.unprotectKeys(err)
}

// copyData imports the snapshot and, with --follow, the writes after it.
func (j *importJob) copyData() error {
	if err := j.preflight(); err != nil {
		return err
	}
	sources, err := j.snapshot(false)
	if err != nil {
		return err
	}
	im, start := j.newImport(), time.Now()
	im.Target, im.Rate, im.Prepare = j.target, int64(j.flags.Rate), j.prepareTarget
	*j.report.Counts, err = j.runImport("imported", im, sources...)
	for _, addr := range j.report.Unresponsive {
		j.warn("%s has stopped answering; if it resumes, it may overwrite keys with their imported values: "+
			"kill or restart it now, and verify", addr)
	}
	if err != nil {
		return err
	}
	j.warnOfFallback(sources)
	if err := j.checkNoLoss(); err != nil {
		return err
	}
	j.showImported(time.Since(start))
	if err := j.checkKeyCount(); err != nil {
		return err
	}
	if j.flags.Follow {
		status, err := j.follow(j.session, j.target, j.filter, j.flags.Merge)
		if j.report.Follow = &status; err != nil {
			return err
		}
		if err := j.checkNoLoss(); err != nil {
			return err
		}
		j.show("Cut over after %s. Later writes to the source are not copied.", counted(int(status.Commands), "command"))
	}
	return j.checkNoEviction()
}

// prepareTarget makes the first changes to the target.
func (j *importJob) prepareTarget(ctx context.Context) (err error) {
	if j.generation, err = j.target.Generation(ctx); err != nil {
		return err
	}
	if err := j.protectKeys(ctx); err != nil {
		return err
	}
	if !j.flags.Replace || ctx.Err() != nil {
		return ctx.Err()
	}
	keys, err := j.target.Keys(ctx, j.filter) // the count of the checks may be minutes old
	if err != nil {
		return err
	}
	if err := j.target.Flush(context.WithoutCancel(ctx), j.filter); err != nil { // the report must know the outcome
		return fmt.Errorf("delete the target's data, some of which may be gone: %w", err)
	}
	j.report.Flushed, j.report.KeysDeleted = true, keys
	return nil
}

// checkNoLoss fails if slots have restarted empty, or from journals that may lack writes. Retries hide that.
func (j *importJob) checkNoLoss() error {
	now, err := j.target.Generation(j.ctx)
	if err == nil && now.LostSince(j.generation) {
		return errors.New("the target has lost keys during the import, because a node without an in-sync replica failed: import again")
	}
	if err == nil && now.RolledBackSince(j.generation) {
		return errors.New("the target may have lost keys during the import, because nodes restarted from journals that can lack the last writes: import again")
	}
	return err
}

// checkKeyCount notices other acknowledged keys that are gone, as after a failover with --acks primary. It only warns,
// because SCAN may return a key twice, a hash's fields may all expire, and other clients may delete.
func (j *importJob) checkKeyCount() error {
	keys, err := j.target.Keys(j.ctx, j.filter)
	if permanent := j.report.Keys - j.report.WithTTL; err == nil && keys < permanent {
		j.warn("the target has %s, although %d without a TTL were imported; compare with --verify-only", counted(int(keys), "key"), permanent)
	}
	return err
}

// checkNoEviction fails if a node will evict when the import ends. A replica accepts writes beyond its maxmemory.
// If eviction was not suspended, it only warns.
func (j *importJob) checkNoEviction() error {
	if !j.evicts {
		return nil
	}
	select {
	case <-j.ctx.Done():
	case <-time.After(memoryReportDelay):
	}
	nodes, err := j.target.Memory(j.ctx)
	for _, n := range nodes {
		switch {
		case n.MaxMemory == 0:
		case !j.needsLease() && n.Used > n.MaxMemory-n.MaxMemory/overflowDivisor:
			j.warn("%s uses %s with a maxmemory of %s, and may have evicted keys, including imported ones",
				n.Addr, bytesText(n.Used), bytesText(n.MaxMemory))
		case n.Used > n.MaxMemory:
			return fmt.Errorf("the target is full: %s uses %s with a maxmemory of %s, and will evict keys",
				n.Addr, bytesText(n.Used), bytesText(n.MaxMemory))
		}
	}
	return err
}
