package main

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
)

type importCmd struct {
	Source string `arg:"" predictor:"file" help:"An RDB file, plain or gzipped; an append-only directory, manifest or file; - for standard input; or a URL redis[s]://[USER[:PASSWORD]@]HOST[:PORT][/DB] of a server, or of any node of a Redis Cluster."`

	DryRun     bool `xor:"dry" help:"Only run the checks. Report keys, types, the memory needed, and what cannot be imported."`
	Follow     bool `xor:"follow,skip" help:"After the snapshot, apply the source's writes until the cut-over."`
	Verify     bool `xor:"check" help:"After the import, compare every value and TTL with the source."`
	VerifyOnly bool `xor:"check,follow,dry" help:"Compare without importing."`
	Merge      bool `xor:"existing" help:"Allow a target that has keys. Imported keys overwrite those of the same name."`
	Replace    bool `xor:"existing" help:"First delete all keys and functions of the target; with --db, only the keys of those databases."`

	DB              []int    `placeholder:"N" help:"Import only these databases."`
	Match           []string `sep:"none" placeholder:"PATTERN" help:"Import only keys that match this glob pattern. Repeatable."`
	Exclude         []string `sep:"none" placeholder:"PATTERN" help:"Skip keys that match this glob pattern. Repeatable."`
	SkipUnsupported bool     `xor:"skip" help:"Report keys that cannot be imported, such as vector sets, instead of stopping."`
	Rate            rate     `placeholder:"MB/s" help:"Limit on the snapshot data written per second, in MB or as a size such as 500KB. Default: unlimited."`

	Method string      `enum:"auto,psync,scan" default:"auto" placeholder:"auto|psync|scan" help:"How to read a server. The default, auto, uses SCAN if PSYNC is refused."`
	Login  sourceLogin `embed:"" prefix:"source-"`
	preflightFlags
}

func (*importCmd) Help() string {
	return `Copies keys, TTLs and functions from Redis or Valkey into the cluster at -a. A target that has keys is refused without
--merge or --replace. The source's password can also be in RINGCACHE_SOURCE_PASSWORD.

To cut over with --follow, stop the source's writers, and then type cutover or send SIGUSR1. Ctrl-C aborts.

    cachectl import dump.rdb --dry-run
    cachectl import dump.rdb.gz --match 'session:*' --merge
    cachectl import /var/lib/redis/appendonlydir --verify
    cachectl import redis://10.0.0.9:6379 --follow --verify`
}

// byteSize is a positive size, written as in the settings.
type byteSize int64

// UnmarshalText reads a size such as 4gb.
func (s *byteSize) UnmarshalText(text []byte) error {
	size, err := config.ParseSize(string(text))
	if err != nil || size <= 0 {
		return fmt.Errorf("%q must be a positive size such as 4gb", text)
	}
	*s = byteSize(size)
	return nil
}

// Values of --method, and of the report's method.
const (
	methodAuto  = "auto"
	methodPSync = "psync"
	methodScan  = "scan"
	methodFile  = "file"
)

func (c *importCmd) Validate() error {
	dbs := c.DB
	if endpoint.IsURL(c.Source) {
		server, err := endpoint.Parse(c.Source)
		switch {
		case err != nil:
			return err
		case server.DB != endpoint.AllDatabases && len(dbs) > 0:
			return errors.New("select databases either in the URL or with --db")
		case server.DB != endpoint.AllDatabases:
			dbs = []int{server.DB}
		}
	} else if c.Source != "" && (c.Follow || c.Method != methodAuto || c.Login != sourceLogin{}) {
		return errors.New("--follow, --method and the --source flags need a redis[s]:// URL")
	}
	switch {
	case slices.ContainsFunc(dbs, func(db int) bool { return db < 0 || db >= transfer.Databases }):
		return fmt.Errorf("databases must be from 0 to %d", transfer.Databases-1)
	case c.Follow && c.Method == methodScan:
		return errors.New("--follow needs PSYNC, and cannot be used with --method scan")
	case c.VerifyOnly && c.Replace:
		return errors.New("--verify-only and --replace can't be used together")
	case (c.Login.Cert == "") != (c.Login.Key == ""):
		return errors.New("--source-cert and --source-key must be given together")
	}
	return nil
}

func (c *importCmd) Run(e *env) error {
	// A closed terminal or pipe must not end the process before it has restored eviction and expiry on the target.
	signal.Ignore(syscall.SIGPIPE)
	if !signal.Ignored(syscall.SIGHUP) {
		ctx, stop := signal.NotifyContext(e.ctx, syscall.SIGHUP)
		defer stop()
		e.ctx = ctx
	}
	if c.Follow {
		defer e.armCutOver()()
	}
	defer limitGarbage()()
	j := &importJob{env: e, flags: c, filter: transfer.Filter{Databases: c.DB, Match: c.Match, Exclude: c.Exclude}}
	j.report.DryRun = c.DryRun
	start := time.Now()
	err := j.run()
	if !e.json {
		return err
	}
	j.report.OK, j.report.Seconds = err == nil, math.Round(time.Since(start).Seconds()*1000)/1000
	if err != nil {
		j.report.Error = errorText(err)
	}
	return cmp.Or(err, e.writeJSON(j.report))
}
