package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/alecthomas/kong"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/ports"
	"github.com/ringcache/ringcache/ring/control"
)

const (
	// maxLocalNodes is the upper limit of --nodes.
	maxLocalNodes      = 100
	localPoll          = 100 * time.Millisecond // interval between readiness checks
	localProgressEvery = 20 * time.Second       // interval between "still starting" messages
	localStop          = 10 * time.Second       // grace period between SIGTERM and SIGKILL
)

// localConfig is the command line of `cached local`.
type localConfig struct {
	Nodes int    `default:"3" help:"How many nodes."`
	Port  int    `default:"7000" help:"Client port of the first node; the others follow."`
	Dir   string `placeholder:"DIR" help:"Keep the nodes' data below DIR, and start with what is there. Default: a temporary directory, removed at the end."`

	HTTPPort int `name:"http-port" placeholder:"PORT" help:"HTTP port of the first node, for the page and the metrics; the others follow. Default: none."`

	nodeArgs []string      // arguments after --, passed to every node
	exe      string        // the program to run as a node: this one
	stopTime time.Duration // grace period between SIGTERM and SIGKILL
}

const localDescription = `Runs a cluster of nodes on this machine, as children of this process. Flags after -- go to every node.

  cached local
  cached local --http-port 8000
  cached local --nodes 5 --port 7100 -- --maxmemory 100mb --maxmemory-policy allkeys-lru`

// parseLocal parses the arguments of `cached local`. done is set if it printed the help.
func parseLocal(args []string, stdout io.Writer) (cfg localConfig, done bool, err error) {
	own := args
	if i := slices.Index(args, "--"); i >= 0 {
		own, cfg.nodeArgs = args[:i], args[i+1:]
	}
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
		return cfg, false, config.HideValues(err, own)
	case cfg.Nodes < 1 || cfg.Nodes > maxLocalNodes:
		return cfg, false, fmt.Errorf("--nodes: 1 to %d", maxLocalNodes)
	}
	cfg.stopTime = localStop
	cfg.exe, err = os.Executable()
	return cfg, false, err
}

// local is a cluster of child nodes.
type local struct {
	cfg   localConfig
	log   *prefixLog
	dir   string
	nodes []*child
	exits chan *child // receives each child when it exits
}

// runLocal runs a cluster until ctx ends or the cluster fails, and returns the exit code. After startup, a node that
// exits is reported and the others keep running.
func runLocal(ctx context.Context, cfg localConfig, stdout, stderr io.Writer) int {
	l := &local{cfg: cfg, log: &prefixLog{w: stderr}, dir: cfg.Dir, exits: make(chan *child, cfg.Nodes)}
	if l.dir == "" {
		dir, err := os.MkdirTemp("", "cached-local-")
		if err != nil {
			return fail(stderr, exitFailed, err)
		}
		defer func() {
			if err := os.RemoveAll(dir); err != nil {
				fail(stderr, exitFailed, err)
			}
		}()
		l.dir = dir
	}
	if err := l.prepare(); err != nil {
		return fail(stderr, exitUsage, err)
	}
	if err := l.portsFree(); err != nil {
		return fail(stderr, exitFailed, err)
	}
	defer l.stop()
	if err := l.start(ctx); err != nil {
		if ctx.Err() != nil {
			return exitDone // Ctrl-C during startup
		}
		return fail(stderr, exitFailed, err)
	}
	fmt.Fprint(stdout, l.welcome())
	if err := l.watch(ctx); err != nil {
		return fail(stderr, exitFailed, err)
	}
	return exitDone
}

// prepare builds each node's arguments and settings. The per-node flags come last, so that they win. Secret files are
// read only for the first node, because they may be pipes.
func (l *local) prepare() error {
	common, httpPort := l.cfg.nodeArgs, l.cfg.HTTPPort
	for i := range l.cfg.Nodes {
		port := strconv.Itoa(l.cfg.Port + i)
		n := &child{port: port, dir: filepath.Join(l.dir, "node-"+port), log: l.log}
		own := []string{"--port=" + port, "--dir=" + n.dir, "--cluster-announce-port=0", "--unixsocket=", "--logfile=", "--pidfile=", "--supervised=no"}
		if httpPort != 0 {
			own = append(own, "--http-port="+strconv.Itoa(httpPort+i))
		}
		settings, done, err := config.Parse(slices.Concat(common, own, []string{"--join="}), description, version, io.Discard)
		switch {
		case err != nil:
			return fmt.Errorf("node %s: %w", port, err)
		case done:
			return errors.New("flags after -- are for nodes: for their help, cached -h")
		case settings.HasExplicitShardPort():
			return errors.New("--shard-port PORT is not for nodes of a local cluster: each needs another one")
		case len(settings.Join) > 0:
			return errors.New("--join is not for nodes of a local cluster: they join each other")
		}
		if i == 0 {
			if err := readableAgain(settings.File); err != nil {
				return err
			}
			plain, _ := config.SecretsToEnv(common)
			common = append(plain, settings.SecretFlags()...)
			httpPort = settings.HTTPPort // the port may also come from node flags, the environment or a file
		}
		n.settings = settings
		n.args, n.env = config.SecretsToEnv(slices.Concat(common, own))
		cluster, err := control.ClusterOf(n.dir)
		if err != nil {
			return err
		}
		n.fresh = cluster == ""
		l.nodes = append(l.nodes, n)
	}
	return l.checkHTTPPorts()
}

// checkHTTPPorts returns an error if an HTTP port collides with a client, shard or bus port.
func (l *local) checkHTTPPorts() error {
	for _, n := range l.nodes {
		if _, err := n.settings.HTTPAddrs(); err != nil {
			return err
		}
		for _, other := range l.nodes {
			if above := n.settings.HTTPPort - other.settings.Port; above == 0 || above == config.ShardPortOffset || above == config.BusPortOffset {
				return fmt.Errorf("--http-port: node %s would get %d, which node %s needs; choose another", n.port, n.settings.HTTPPort, other.port)
			}
		}
	}
	return nil
}

// readableAgain rejects a config file that is a pipe or socket, because every node must read it.
func readableAgain(path string) error {
	if path == "" {
		return nil
	}
	info, err := os.Stat(path)
	if err == nil && info.Mode()&(os.ModeNamedPipe|os.ModeSocket) != 0 { // devices such as /dev/null are fine
		err = fmt.Errorf("--config: %s is a pipe, and each node of a local cluster reads it", path)
	}
	return err
}

// portsFree returns an error if a client, bus or HTTP address is in use.
func (l *local) portsFree() error {
	var taken, flags []string
	look := func(flag string, addrs []string) {
		for _, addr := range addrs {
			if ports.Available(addr) {
				continue
			}
			if taken = append(taken, addr); !slices.Contains(flags, flag) {
				flags = append(flags, flag)
			}
		}
	}
	for _, n := range l.nodes {
		look("--port", append(n.settings.ListenAddrs(), n.settings.BusAddrs()...))
		addrs, _ := n.settings.HTTPAddrs() // prepare has already checked for this error
		look("--http-port", addrs)
	}
	if len(taken) == 0 {
		return nil
	}
	return fmt.Errorf("in use: %s; choose others with %s, or stop what listens there", strings.Join(taken, ", "), strings.Join(flags, " and "))
}

// start starts the nodes and waits until the cluster is ready. Existing members start first and together, as they need
// a quorum. If there are none, the first node bootstraps the cluster. New nodes join afterwards.
func (l *local) start(ctx context.Context) error {
	if len(l.members()) == 0 {
		l.nodes[0].fresh = false
	}
	for _, n := range l.members() {
		if err := n.start(l.cfg.exe, nil, l.exits); err != nil {
			return err
		}
	}
	if err := l.await(ctx, func(*client.Status) bool { return true }); err != nil {
		return err
	}
	join := l.members()
	for _, n := range l.nodes {
		if n.done != nil {
			continue
		}
		if err := n.start(l.cfg.exe, join, l.exits); err != nil {
			return err
		}
	}
	return l.await(ctx, func(s *client.Status) bool { return s.Settled(l.cfg.Nodes) })
}

// await polls the cluster status until wanted returns true. It fails if a node exits and cannot rejoin.
func (l *local) await(ctx context.Context, wanted func(*client.Status) bool) error {
	tick := time.NewTicker(localPoll)
	defer tick.Stop()
	slow := time.NewTicker(localProgressEvery)
	defer slow.Stop()
	for {
		s, err := l.members()[0].status(ctx)
		if err == nil && wanted(s) {
			return nil
		}
		select {
		case <-tick.C:
		case <-slow.C:
			l.log.line("local", "still starting: "+progress(s, err)+l.hint())
		case dead := <-l.exits:
			if err := l.rejoin(dead); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// progress summarizes the startup state in one line.
func progress(s *client.Status, err error) string {
	if err != nil {
		return err.Error()
	}
	c := s.Slots
	return fmt.Sprintf("%d nodes up, %d slots assigned, %d unserved, %d under-replicated, %d migrating",
		s.Alive(), c.Assigned, c.Unserved, c.UnderReplicated, c.Migrating)
}

// watch returns nil when ctx ends, or an error when all nodes have exited.
func (l *local) watch(ctx context.Context) error {
	for left := len(l.nodes); left > 0; {
		select {
		case <-ctx.Done():
			return nil
		case dead := <-l.exits:
			left--
			if ctx.Err() == nil { // exits are expected during shutdown
				l.log.line("local", dead.exitError().Error())
			}
		}
	}
	if ctx.Err() != nil {
		return nil //nolint:nilerr // it was told to end
	}
	return errors.New("no node is left")
}

// stop sends SIGTERM to all running nodes, and SIGKILL to those left after stopTime.
func (l *local) stop() {
	started := slices.DeleteFunc(slices.Clone(l.nodes), func(n *child) bool { return n.done == nil })
	for _, n := range started {
		n.signal(syscall.SIGTERM)
	}
	deadline := time.AfterFunc(l.cfg.stopTime, func() {
		for _, n := range started {
			if n.signal(syscall.SIGKILL) {
				l.log.line("local", "node "+n.port+" did not end in "+l.cfg.stopTime.String()+" and was killed")
			}
		}
	})
	defer deadline.Stop()
	for _, n := range started {
		<-n.done
	}
}

// welcome returns the "ready" message with example commands.
func (l *local) welcome() string {
	first, last := l.nodes[0], l.nodes[len(l.nodes)-1]
	keep := "kept in " + l.dir
	if l.cfg.Dir == "" {
		keep = "in " + l.dir + ", removed at the end"
	}
	auth, addr, nodes := "", "", "1 node"
	if first.settings.RequirePass != "" {
		auth = " -a PASSWORD"
	}
	if l.cfg.Port != config.Default().Port {
		addr = " -a " + first.addr()
	}
	if len(l.nodes) > 1 {
		nodes = fmt.Sprintf("%d nodes", len(l.nodes))
	}
	page := ""
	if addrs, _ := first.settings.HTTPAddrs(); len(addrs) > 0 {
		page = "The cluster's page is at http://" + dialable(addrs[0]) + "/\n"
	}
	return fmt.Sprintf(`
ringcache is ready: %s, %s to %s. Any node answers for all. In another terminal:

  redis-cli -p %s%s set greeting hello
  redis-cli -p %s%s get greeting
  cachectl%s status

%sThe nodes' data is %s. Ctrl-C stops the cluster.

`, nodes, first.addr(), last.addr(), first.port, auth, last.port, auth, addr, page, keep)
}
