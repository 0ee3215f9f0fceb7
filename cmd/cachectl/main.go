// Command cachectl inspects and administers a ringcache cluster over RESP, through any node. Each subcommand is a kong
// command struct with a Run method, and optional Help and Validate methods.
//
// Exit codes: 0 success, 1 failure (with one line on standard error), 2 usage error.
package main

import (
	"context"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/alecthomas/kong"
	"golang.org/x/term"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/config"
)

// version overrides the release number if the build sets it.
var version string

const (
	exitDone   = 0
	exitFailed = 1
	exitUsage  = 2
)

// requestTimeout bounds connecting plus one request that the node can serve from its local state.
const requestTimeout = 5 * time.Second

// maxReply bounds a reply's memory. A 1000-node status takes 300 kB, and 16384 slots with five copies 50 MB.
const maxReply = 128 << 20

// grammar defines the command line for kong.
type grammar struct {
	Addr     string `short:"a" env:"RINGCACHE_ADDR" placeholder:"HOST:PORT" help:"Client address of any node, or a URL redis[s]://[USER[:PASSWORD]@]HOST:PORT. A port, an IP address or localhost alone also works. Default: 127.0.0.1, port $$RINGCACHE_PORT (with TLS, $$RINGCACHE_TLS_PORT) or 7000."`
	Output   string `short:"o" enum:"table,json" default:"table" placeholder:"table|json" help:"Output format."`
	User     string `env:"RINGCACHE_USER" placeholder:"NAME" help:"User name for authentication."`
	Pass     string `env:"RINGCACHE_REQUIREPASS" placeholder:"PASSWORD" help:"Password. Prefer --pass-file or the environment variable, which stay out of the shell history."`
	PassFile string `env:"RINGCACHE_REQUIREPASS_FILE" placeholder:"FILE" predictor:"file" help:"Read the password from FILE. --pass takes precedence."`
	tlsFlags
	Version kong.VersionFlag `help:"Print the version of cachectl."`

	Status statusCmd `cmd:"" group:"Monitor the cluster:" help:"Show the cluster's health, and each node's slots and keys."`
	Top    topCmd    `cmd:"" group:"Monitor the cluster:" help:"Show hit rate, ops/s, latency and memory, live."`
	Nodes  nodesCmd  `cmd:"" group:"Monitor the cluster:" help:"List the nodes with their ID, version and uptime."`
	Logs   logsCmd   `cmd:"" group:"Monitor the cluster:" help:"Show the logs of all nodes, merged by time."`
	Advise adviseCmd `cmd:"" group:"Monitor the cluster:" help:"Find bottlenecks and recommend what to do."`
	Doctor doctorCmd `cmd:"" group:"Monitor the cluster:" help:"Check the configuration of the nodes and their machines."`
	Ping   pingCmd   `cmd:"" group:"Monitor the cluster:" help:"Check that one node responds. Needs no password."`
	Wait   waitCmd   `cmd:"" group:"Monitor the cluster:" help:"Wait until all slots are served and fully replicated."`

	Key     keyCmd     `cmd:"" group:"Inspect data:" help:"Show a key's type, TTL, size, slot and nodes."`
	Hotkeys hotkeysCmd `cmd:"" group:"Inspect data:" help:"List the most frequently accessed keys."`
	Bigkeys bigkeysCmd `cmd:"" group:"Inspect data:" help:"Find the keys that use the most memory."`
	Slots   slotsCmd   `cmd:"" group:"Inspect data:" help:"Show the slot assignment, or the busiest or largest slots."`

	Backup  backupCmd  `cmd:"" group:"Back up and restore:" help:"Write the whole cluster to one RDB file, at one point in time."`
	Restore restoreCmd `cmd:"" group:"Back up and restore:" help:"Load a backup into a cluster of any size."`
	Export  exportCmd  `cmd:"" group:"Back up and restore:" help:"Write the journals of stopped nodes to an RDB file."`

	Handback handbackCmd `cmd:"" group:"Back up and restore:" help:"Prepare a stopped node's directory for a return to Redis."`

	Import    importCmd    `cmd:"" group:"Change the cluster:" help:"Import an RDB file, or the data of a running Redis."`
	Rebalance rebalanceCmd `cmd:"" group:"Change the cluster:" help:"Move slots to even out the load on the nodes."`
	Failover  failoverCmd  `cmd:"" group:"Change the cluster:" help:"Hand a node's primary slots over to their replicas."`
	Drain     drainCmd     `cmd:"" group:"Change the cluster:" help:"Move all primary and replica slots off a node."`
	Remove    removeCmd    `cmd:"" group:"Change the cluster:" help:"Remove a drained or dead node from the cluster."`
	Recover   recoverCmd   `cmd:"" group:"Change the cluster:" help:"Restore service after a permanent loss of quorum."`
	Stop      stopCmd      `cmd:"" group:"Change the cluster:" help:"Shut down all nodes together."`
	Prestop   prestopCmd   `cmd:"" group:"Change the cluster:" help:"Prepare a Kubernetes pod's node for its stop."`

	Certificates certCmd        `cmd:"" name:"cert" group:"Other commands:" help:"Create or renew a CA, and node and client certificates."`
	KubeSecret   kubeSecretCmd  `cmd:"" group:"Other commands:" help:"Create a Helm release's credentials, unless they exist."`
	KubeReclaim  kubeReclaimCmd `cmd:"" group:"Other commands:" help:"Let Helm scale a release again after kubectl has."`
	Completion   completionCmd  `cmd:"" group:"Other commands:" help:"Print a shell completion script."`
	ShowVersion  struct{}       `cmd:"" name:"version" group:"Other commands:" help:"Print the version of cachectl."`
	ShowHelp     helpCmd        `cmd:"" name:"help" group:"Other commands:" help:"Show the help of a command."`
}

// env holds the connection options and outputs that every subcommand gets.
type env struct {
	ctx    context.Context
	addr   string
	login  client.Options
	json   bool
	stdout io.Writer
	stderr io.Writer
	tty    bool // stdout is a terminal: tables are fitted to its width
	terminal

	addrGiven bool // addr is not the default

	cutOver context.Context // ends when an import is told to cut over; see armCutOver
}

func main() {
	args := config.HideArgs(passFlag)
	config.HideURLArgs()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	tty := term.IsTerminal(int(os.Stdout.Fd()))
	os.Exit(run(ctx, args[1:], os.Stdout, os.Stderr, tty)) //nolint:gocritic // the process ends: nothing is left to stop
}

// run runs the program and returns the exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer, tty bool) int {
	var g grammar
	out, screen := &output{w: stdout}, terminalOf(stdout, tty)
	stdout = out
	done := false
	parser, err := newParser(&g, kong.Writers(stdout, stderr), kong.Exit(func(int) { done = true }))
	if err != nil {
		return fail(stderr, exitFailed, err)
	}
	if len(args) == 1 && args[0] == completeWord {
		return completeLine(ctx, parser)
	}
	chosen, err := parse(parser, &g, args)
	switch {
	case out.failed() != nil: // writing the help failed
		return fail(stderr, exitFailed, out.failed())
	case done:
		return exitDone
	case err != nil:
		return fail(stderr, exitUsage, usageError(err, args))
	}
	e := &env{
		ctx:      ctx,
		json:     g.Output == "json",
		stdout:   stdout,
		stderr:   stderr,
		tty:      tty,
		terminal: screen,
	}
	// These commands need no node, and RINGCACHE_CACERT may not exist yet.
	if name := chosen.Selected().Name; name != "cert" && name != "export" && name != "handback" {
		u, err := g.target(stderr)
		if err != nil {
			return fail(stderr, exitUsage, err)
		}
		e.addr, e.addrGiven = u.Addr, g.Addr != ""
		if e.login, err = g.login(u, chosen); err != nil {
			return fail(stderr, exitFailed, err)
		}
	}
	if err = e.runChosen(chosen); err == nil {
		err = out.failed()
	}
	if err != nil {
		return fail(stderr, exitFailed, explainKeyDenial(chosen.Selected().Name, err))
	}
	return exitDone
}
