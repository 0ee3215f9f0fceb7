package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/preflight"
	"github.com/ringcache/ringcache/internal/transfer/scan"
	"github.com/ringcache/ringcache/internal/transfer/verify"
)

// Values of --skip-check.
const (
	skipData   = "data"
	skipEmpty  = "empty"
	skipMemory = "memory"
	skipRights = "rights"
)

// preflightFlags are those that import and restore share.
type preflightFlags struct {
	SkipCheck  []string `enum:"memory,empty,rights,data" placeholder:"CHECK" help:"Omit checks that precede the first write: memory; empty, which refuses --replace with no keys; rights; or data, which reads the source in advance."`
	SpoolDir   string   `placeholder:"DIR" predictor:"file" help:"Directory for data that was received and is not yet written. Default: the temporary directory."`
	SpoolLimit byteSize `default:"16gb" placeholder:"SIZE" help:"Limit on that data, per pipe or source server. Default: 16gb."`
}

func (f *preflightFlags) skips(check string) bool { return slices.Contains(f.SkipCheck, check) }

// importChecks is what precedes the first write of an import or restore. A dry run consists of nothing else.
type importChecks struct {
	*importJob
	plan       preflight.Plan
	conn       *scan.Conn // to the target, if there is one
	targetKeys int64      // in the selected databases
	someKeys   bool       // the target's user may access only some keys
}

// preflight fails if the import is expected to fail, or to delete data for nothing.
func (j *importJob) preflight() (err error) {
	f := j.flags
	c := importChecks{importJob: j, plan: preflight.Plan{Filter: j.filter, Replace: f.Replace, Merge: f.Merge, Follow: f.Follow, Verify: f.Verify}}
	if j.target != nil {
		c.conn = scan.ToTarget(j.target)
		defer c.conn.Close()
		err = c.checkTarget()
	}
	if err == nil {
		err = c.checkSource()
	}
	if f.DryRun || err == nil && c.readsAhead() { // a dry run reports the data in any case
		err = cmp.Or(err, c.checkData())
	}
	if err == nil && !f.DryRun {
		err = c.checkUnused() // clients may have written meanwhile
	}
	if err == nil && j.target != nil {
		err = c.checkLease()
	}
	return err
}

// readsAhead reports whether the whole source is checked first. For a pipe or a server, that takes disk space or a
// second scan, which is worthwhile only if the target may have data to lose. --verify spools a pipe anyway.
func (c *importChecks) readsAhead() bool {
	isFile := c.file != nil && (c.file.Rewindable() || c.flags.Verify)
	mayLoseKeys := c.flags.Replace || c.flags.Merge || c.keepsKeys
	return !c.flags.skips(skipData) && (isFile || mayLoseKeys)
}

// countTargetKeys sets targetKeys and keepsKeys.
func (c *importChecks) countTargetKeys() (err error) {
	c.targetKeys, err = c.target.Keys(c.ctx, c.filter)
	all := c.targetKeys
	if err == nil && len(c.filter.Databases) > 0 {
		all, err = c.target.Keys(c.ctx, transfer.Filter{})
	}
	c.keepsKeys = all > c.targetKeys || all > 0 && !c.flags.Replace
	return err
}

func (c *importChecks) checkUnused() error {
	allowsKeys := c.flags.Merge || c.flags.Replace
	if err := c.countTargetKeys(); err != nil || c.targetKeys == 0 || allowsKeys {
		return err
	}
	return fmt.Errorf("the target already has %s: add --merge to keep its data, or --replace to delete it", counted(int(c.targetKeys), "key"))
}

func (c *importChecks) checkTarget() error {
	if err := c.checkUnused(); err != nil || c.flags.skips(skipRights) {
		return err
	}
	allKeys, err := c.plan.CheckTarget(c.ctx, c.conn)
	c.someKeys = err == nil && !allKeys
	return err
}

func (c *importChecks) checkSource() error {
	if c.flags.skips(skipRights) {
		return nil
	}
	var total int64
	for _, shard := range c.servers.Shards {
		keys, err := c.plan.CheckSource(c.ctx, shard)
		if err != nil {
			return err
		}
		total += keys
	}
	return c.checkTempDir(total)
}

func (c *importChecks) checkTempDir(keys int64) error {
	if !c.flags.Verify || c.flags.Merge {
		return nil
	}
	return verify.CheckStorage(keys)
}

// checkData reads the whole source, and judges what it has.
func (c *importChecks) checkData() error {
	var onKeys func(context.Context, int, []string) error
	if c.someKeys {
		onKeys = func(ctx context.Context, _ int, keys []string) error { return c.plan.CheckKeys(ctx, c.conn, keys) }
	}
	counts, usage, err := c.survey(onKeys)
	if c.flags.DryRun {
		if c.report.Counts = &counts; err != nil {
			return fmt.Errorf("%w; %s had been read", err, counted(int(counts.Keys), "key"))
		}
		defer c.showDryRun()
	}
	if err != nil {
		return err
	}
	return cmp.Or(c.checkContents(&counts), c.checkTempDir(counts.Keys), c.checkSpace(&counts, usage))
}

// survey makes one pass over the source.
func (c *importChecks) survey(onKeys func(context.Context, int, []string) error) (counts transfer.Counts, usage *preflight.Usage, err error) {
	sources, err := c.snapshot(!c.flags.DryRun || c.flags.Merge)
	if err != nil {
		return counts, nil, err
	}
	s, im := preflight.NewSurvey(), c.newImport()
	defer s.Close()
	s.OnKeys, im.Inspector = onKeys, s
	if counts, err = c.runImport("checked", im, sources...); err == nil {
		usage, err = s.Finish(c.ctx)
		if c.flags.DryRun {
			c.warnOfFallback(sources)
		}
	}
	return counts, usage, err
}

func (c *importChecks) checkContents(counts *transfer.Counts) error {
	f := c.flags
	deletesKeys, bringsKeys := f.Replace && c.targetKeys > 0, counts.Keys > 0 || f.Follow
	switch unsupported := counts.Skipped.Unsupported; {
	case unsupported > 0 && !f.SkipUnsupported:
		return errors.New(counted(int(unsupported), "key") + " cannot be imported; see --skip-unsupported, and import --exclude")
	case deletesKeys && !bringsKeys && !f.skips(skipEmpty):
		return fmt.Errorf("the source has no keys to import (%d expired, %d filtered), so --replace would only delete the target's %s; "+
			"to allow that, add --skip-check empty", counts.Skipped.Expired, counts.Skipped.Filtered, counted(int(c.targetKeys), "key"))
	case c.target == nil || f.skips(skipRights):
		return nil
	case counts.Functions > 0:
		if err := preflight.CheckFunctions(c.ctx, c.conn); err != nil {
			return err
		}
	}
	return c.plan.CheckPieces(c.ctx, c.conn, counts.SplitTypes)
}
