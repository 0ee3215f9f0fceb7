package main

import (
	"cmp"
	"fmt"
	"io"

	"github.com/ringcache/ringcache/internal/transfer/backup"
)

type exportCmd struct {
	File string   `arg:"" predictor:"file" help:"The RDB file to write, or - for standard output."`
	Dirs []string `arg:"" name:"dir" predictor:"file" help:"Data directories of stopped nodes, or journals that were set aside. All must be of one cluster."`

	SkipDamaged bool `help:"Read past damage. Keys may then be missing or outdated."`
	shrinkFlags
	SpoolDir string `placeholder:"DIR" predictor:"file" help:"Directory for temporary files. Default: that of the file; with -, the temporary directory."`
}

func (*exportCmd) Help() string {
	return `Reads journals without a running node, and leaves them unchanged. It takes the newest copy of each slot, and needs
memory for the keys of one node. Load the file with restore. For a running cluster, use backup.

    cachectl export keys.rdb node1 node2 node3`
}

func (c *exportCmd) Validate() error { return (&backupCmd{File: c.File}).Validate() }

func (c *exportCmd) Run(e *env) error {
	return writeRDB(e, &c.File, c.write, func(r *backupReport) string {
		return fmt.Sprintf("Exported %s in %.1f s, in RDB version %d.", r.contents(), r.Seconds, r.RDBVersion)
	})
}

func (c *exportCmd) write(e *env, stdout io.Writer, r *backupReport) error {
	out, err := findBackupFile(c.File, stdout)
	if err != nil {
		return err
	}
	b := &backup.Backup{SpoolDir: cmp.Or(c.SpoolDir, out.dir), Warn: r.warner(e)}
	defer b.Close()
	if r.Result, err = b.Export(e.ctx, c.Dirs, c.SkipDamaged); err != nil {
		return err
	}
	return replacePolicy{shrinkFlags: c.shrinkFlags}.save(e, out, b, r)
}
