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
	Strict     bool     `env:"RINGCACHE_STRICT" help:"Fail where a check would only warn, as for --replace from a source without keys."`
	Yes        bool     `help:"On a terminal, go on after such a warning without asking."`
	SkipCheck  []string `enum:"memory,empty,rights,data" placeholder:"CHECK" help:"Omit checks that precede the first write: memory; empty, which notices --replace with no keys; rights; or data, which reads the source in advance."`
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
	unspooled  bool       // a dry run can read its source only once
}

// preflight fails if the import is bound to fail. For lesser findings, see doubt.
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
		err = c.checkStillUnused()
	}
	if err == nil && j.target != nil {
		err = c.checkLease()
	}
	if err != nil {
		return err
	}
	if hasPatterns := len(f.Match)+len(f.Exclude) > 0; hasPatterns && c.deletesKeys() {
		c.warnAndAsk("--match and --exclude do not limit --replace, which deletes %s; --merge keeps the keys that are not imported",
			counted(int(c.targetKeys), "key"))
	}
	return j.awaitConsent()
}

func (c *importChecks) deletesKeys() bool { return c.flags.Replace && c.targetKeys > 0 }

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
		if all, err = c.target.Keys(c.ctx, transfer.Filter{}); transfer.Refused(err) {
			c.keepsKeys = true // the user may select only some databases
			return nil
		}
	}
	c.keepsKeys = all > c.targetKeys || all > 0 && !c.flags.Replace
	return err
}

const unexpectedKeysRemedy = "add --merge to keep its data, or --replace to delete it"

// hasUnexpectedKeys reports whether the target has keys, and no flag says what becomes of them.
func (c *importChecks) hasUnexpectedKeys() bool {
	return c.targetKeys > 0 && !c.flags.Merge && !c.flags.Replace
}

func (c *importChecks) checkStillUnused() error {
	if err := c.countTargetKeys(); err != nil || !c.hasUnexpectedKeys() {
		return err
	}
	return c.doubt(fmt.Errorf("clients have written %s to the target during the checks", counted(int(c.targetKeys), "key")), unexpectedKeysRemedy)
}

func (c *importChecks) checkTarget() error {
	switch err := c.countTargetKeys(); {
	case err != nil:
		return err
	case c.hasUnexpectedKeys():
		return fmt.Errorf("the target already has %s: %s", counted(int(c.targetKeys), "key"), unexpectedKeysRemedy)
	case c.flags.skips(skipRights):
		return nil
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
	if verifiesPipe := c.file != nil && c.flags.Verify; errors.Is(err, transfer.ErrNotSpooled) && !verifiesPipe {
		err = c.doubt(fmt.Errorf("the source cannot be checked before the first write: %w", err), "to import it unchecked, add --skip-check data")
		if err != nil || !c.flags.DryRun {
			return err
		}
		c.unspooled = true
		counts, usage, err = c.survey(onKeys)
	}
	if c.flags.DryRun {
		if c.flags.Replace {
			c.report.KeysDeleted = c.targetKeys
		}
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
	sources, err := c.snapshot(!c.unspooled && (!c.flags.DryRun || c.flags.Merge))
	if err != nil {
		return counts, nil, err
	}
	s, im := preflight.NewSurvey(c.settings), c.newImport()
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
	if unsupported := counts.Skipped.Unsupported; unsupported > 0 && !f.SkipUnsupported {
		return errors.New(counted(int(unsupported), "key") + " cannot be imported; see --skip-unsupported, and import --exclude")
	}
	if bringsKeys := counts.Keys > 0 || f.Follow; c.deletesKeys() && !bringsKeys && !f.skips(skipEmpty) {
		finding := fmt.Errorf("the source has no keys to import (%d expired, %d filtered), so --replace only deletes the target's %s",
			counts.Skipped.Expired, counts.Skipped.Filtered, counted(int(c.targetKeys), "key"))
		if err := c.doubt(finding, "to allow that, add --skip-check empty"); err != nil {
			return err
		}
	}
	switch {
	case c.target == nil || f.skips(skipRights):
		return nil
	case counts.Functions > 0:
		if err := preflight.CheckFunctions(c.ctx, c.conn); err != nil {
			return err
		}
	}
	return c.plan.CheckPieces(c.ctx, c.conn, counts.SplitTypes)
}
