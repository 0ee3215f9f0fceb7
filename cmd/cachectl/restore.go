package main

import (
	"errors"

	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
)

type restoreCmd struct {
	File string `arg:"" predictor:"file" help:"An RDB file, plain or gzipped, or - for standard input."`

	DryRun  bool `help:"Only run the checks. Report the keys and the memory needed."`
	Verify  bool `help:"After the restore, compare every value and TTL with the file."`
	Merge   bool `xor:"existing" help:"Allow a cluster that has keys. Restored keys overwrite those of the same name."`
	Replace bool `xor:"existing" help:"First delete all keys and functions of the cluster."`
	Rate    rate `placeholder:"MB/s" help:"Limit on the data written per second, in MB or as a size such as 500KB. Default: unlimited."`

	SkipUnsupported bool `help:"Report keys that cannot be restored instead of stopping."`
	preflightFlags
}

func (*restoreCmd) Help() string {
	return `Loads the keys, TTLs and functions of a backup. A cluster that has keys is refused without --merge or --replace. To
restore only some keys, use import with --db or --match. The file, the nodes' memory and the user's rights are checked
before anything is deleted.

    cachectl restore cache.rdb --dry-run
    cachectl restore cache.rdb.gz --replace`
}

func (c *restoreCmd) Validate() error {
	if endpoint.IsURL(c.File) {
		return errors.New("restore reads a file; use `cachectl import` for a server")
	}
	return nil
}

func (c *restoreCmd) Run(e *env) error {
	if err := refuseDirectory(c.File); err != nil && c.File != transfer.Stdin {
		return err
	}
	return (&importCmd{
		Source: c.File, DryRun: c.DryRun, Verify: c.Verify, Merge: c.Merge, Replace: c.Replace, Rate: c.Rate, Method: methodAuto,
		SkipUnsupported: c.SkipUnsupported, preflightFlags: c.preflightFlags,
	}).Run(e)
}
