package main

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/scan"
)

// needsLease reports whether the import suspends eviction. A cache that keeps keys may have other clients, whose writes
// would then fail. Only --follow justifies that: it must not apply a write to a key that was evicted.
func (j *importJob) needsLease() bool { return j.flags.Follow || j.evicts && !j.keepsKeys }

// checkLease finds out whether the import needs a lease, and whether the user may take one.
func (c *importChecks) checkLease() error {
	nodes, err := c.target.Memory(c.ctx)
	if err != nil {
		return err
	}
	c.evicts = !c.fillsCache && slices.ContainsFunc(nodes, func(n transfer.NodeMemory) bool {
		return n.MaxMemory > 0 && cmp.Or(n.Policy, c.settings.Policy) != "noeviction"
	})
	protectsOthers := c.keepsKeys && c.flags.Merge && len(c.filter.Match)+len(c.filter.Exclude) == 0
	if c.evicts && c.flags.Follow && protectsOthers {
		c.warn("the target evicts no keys of the imported databases until the cut-over, so a node that fills up refuses the writes " +
			"of all clients; keys outside --match, or within --exclude, stay evictable")
	}
	if !c.needsLease() || c.flags.skips(skipRights) {
		return nil
	}
	if err = c.plan.CheckLease(c.ctx, c.conn); !errors.Is(err, scan.ErrCommandDenied) || c.flags.Strict {
		return err
	}
	if c.leaseDenial = err; c.flags.DryRun {
		c.warn("%v; the import would use import-mode, in which no client's keys expire", err)
	}
	return nil
}

// protectKeys keeps the target from evicting imported keys and, with --follow, from expiring them before the source.
func (j *importJob) protectKeys(ctx context.Context) (err error) {
	if shared := j.flags.Merge || len(j.filter.Databases) > 0; j.settings.ImportMode && shared {
		j.warn("import-mode was already on, perhaps for another import, and stays on; keys expire again after `CONFIG SET import-mode no`")
	} else {
		j.ownsMode = j.settings.ImportMode // left by an import that was killed
	}
	if !j.needsLease() {
		return nil
	}
	var watermark func() int64
	if j.flags.Follow {
		watermark = j.session.Watermark
	}
	ctx = context.WithoutCancel(ctx) // an abandoned request could take effect after the one that reverts it
	if err = j.leaseDenial; err == nil {
		if j.lease, err = j.target.Lease(ctx, j.filter, watermark, j.abort); !errors.Is(err, transfer.ErrNoLeases) {
			return err
		}
	}
	if j.settings.ImportMode {
		return nil
	}
	j.warn("%v; using import-mode, in which no client's keys expire; if cachectl is killed, run `CONFIG SET import-mode no`", err)
	err = j.target.SetImportMode(ctx, true)
	j.ownsMode = !transfer.Refused(err)
	return err
}

// unprotectKeys reverts protectKeys, and adds a failure to err, the outcome of the import.
func (j *importJob) unprotectKeys(err error) error {
	if j.lease != nil {
		if failure := j.lease.Release(j.ctx); failure != nil {
			j.warn("the lease on the target was not released, and ends by itself within %s: %v", transfer.LeaseDuration, failure)
		}
	}
	if !j.ownsMode {
		return err
	}
	failure := j.target.SetImportMode(context.WithoutCancel(j.ctx), false)
	if failure == nil {
		return err
	}
	text := "keys do not expire until you run `CONFIG SET import-mode no` on the target: " + failure.Error()
	if err != nil {
		text = err.Error() + "; " + text
	}
	return errors.New(text)
}
