package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/ringcache/ringcache/internal/config"
)

// localConfig is the command line of `cached local`.
type localConfig struct {
	Nodes    int    `default:"3" help:"Number of nodes."`
	Port     int    `default:"7000" help:"Client port of the first node. The other nodes use the next ports."`
	Dir      string `placeholder:"DIR" help:"Keep the nodes' data directories in DIR, and reuse them at the next start. They hold keys only with --appendonly yes. Default: a temporary directory."`
	HTTPPort *int   `name:"http-port" placeholder:"PORT" help:"Dashboard and metrics port of the first node. The other nodes use the next ports. 0 disables HTTP. Default: --port + 80, or another free port, on 127.0.0.1."`
	Verbose  bool   `help:"Print the nodes' whole log, not only warnings and errors."`

	nodeArgs []string      // settings for every node
	exe      string        // the program to run as a node: this one
	stopTime time.Duration // grace period between SIGTERM and SIGKILL
}

const localDescription = `Run a cluster on this machine, for development and tests. Ctrl-C stops it.

  cached local
  cached local --nodes 5 --port 7100
  cached local --sentinel-port 26379
  cached local --maxmemory 100mb --maxmemory-policy allkeys-lru

Node settings (see cached --help), and all arguments after --, apply to every node.`

// parseLocal parses the arguments of `cached local`. done is set if it printed the help.
func parseLocal(args []string, stdout io.Writer) (cfg localConfig, done bool, err error) {
	if i := slices.Index(args, "--"); i >= 0 {
		args, cfg.nodeArgs = args[:i], args[i+1:]
	}
	settings, own := config.SplitSettings(args, "port", "dir", "http-port")
	cfg.nodeArgs = slices.Concat(cfg.nodeArgs, settings) // a config file's name must stay first
	parser, err := kong.New(&cfg,
		kong.Name("cached local"),
		kong.Description(localDescription),
		kong.ConfigureHelp(kong.HelpOptions{NoAppDescFormat: true}),
		kong.Writers(stdout, stdout),
		kong.Exit(func(int) { done = true }),
	)
	if err != nil {
		return cfg, false, err
	}
	_, err = parser.Parse(own)
	switch {
	case done:
		return cfg, true, nil
	case err != nil:
		return cfg, false, explainUnknownFlag(config.HideValues(err, args))
	case cfg.Nodes < 1 || cfg.Nodes > maxLocalNodes:
		return cfg, false, fmt.Errorf("--nodes must be between 1 and %d", maxLocalNodes)
	}
	cfg.stopTime = localStop
	cfg.exe, err = os.Executable()
	return cfg, false, err
}

// explainUnknownFlag lets the node's parser describe a flag that may be a misspelled setting, or one without a value.
func explainUnknownFlag(err error) error {
	flag, ok := strings.CutPrefix(err.Error(), "unknown flag ")
	if !ok || strings.Contains(flag, " ") { // the error already has a suggestion
		return err
	}
	_, _, better := config.Parse([]string{flag}, "", "", io.Discard)
	return cmp.Or(better, err)
}
