package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/ring/control"
)

const (
	// maxLocalNodes is the upper limit of --nodes.
	maxLocalNodes      = 100
	localPoll          = 100 * time.Millisecond // interval between readiness checks
	localProgressEvery = 20 * time.Second       // interval between "still starting" messages
	localStop          = 10 * time.Second       // grace period between SIGTERM and SIGKILL
)

// local is a cluster of child nodes.
type local struct {
	cfg   localConfig
	log   *prefixLog
	dir   string
	nodes []*child
	exits chan *child // receives each child when it exits

	needsUser bool // ACL has refused the default user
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
	l.addDashboard(canListen)
	if !cfg.Verbose && l.nodes[0].settings.SlogLevel() >= slog.LevelInfo {
		l.log.quiet, l.log.holding = true, true
	}
	defer l.stop()
	if err := l.start(ctx); err != nil {
		l.log.release()
		if ctx.Err() != nil {
			return exitDone // Ctrl-C during startup
		}
		return fail(stderr, exitFailed, err)
	}
	fmt.Fprint(stdout, l.welcome())
	l.log.release()
	if err := l.watch(ctx); err != nil {
		return fail(stderr, exitFailed, err)
	}
	return exitDone
}

// prepare builds each node's arguments and settings. The per-node flags come last, so that they win. Secret files are
// read only for the first node, because they may be pipes.
func (l *local) prepare() error {
	common, httpPort := l.cfg.nodeArgs, 0
	if l.cfg.HTTPPort != nil {
		common = append(slices.Clone(common), "--http-port="+strconv.Itoa(*l.cfg.HTTPPort))
	}
	for i := range l.cfg.Nodes {
		port := strconv.Itoa(l.cfg.Port + i)
		n := &child{port: port, dir: filepath.Join(l.dir, "node-"+port), log: l.log}
		own := []string{"--port=" + port, "--dir=" + n.dir, "--cluster-announce-port=0", "--unixsocket=", "--logfile=", "--pidfile=", "--supervised=no"}
		if httpPort != 0 {
			own = append(own, "--http-port="+strconv.Itoa(httpPort+i))
		}
		if i > 0 && l.nodes[0].settings.TLSPort != 0 {
			own = append(own, "--tls-port="+strconv.Itoa(l.nodes[0].settings.TLSPort+i))
		}
		if i > 0 {
			own = append(own, sentinelFlags(&l.nodes[0].settings, i)...)
		}
		settings, done, err := config.Parse(slices.Concat(common, own, []string{"--join="}), "", "", io.Discard)
		switch {
		case err != nil && i == 0:
			return err
		case err != nil:
			return fmt.Errorf("node %s: %w", port, err)
		case done:
			return errors.New("only node settings may follow --; cached --help lists them")
		case settings.HasExplicitShardPort():
			return errors.New("--shard-port must be auto or no with cached local, because each node needs its own port")
		case settings.Port == 0:
			return errors.New("--port 0 cannot be used with cached local, which watches its nodes through their plain ports")
		case settings.AnnounceTLSPort != 0:
			return errors.New("--cluster-announce-tls-port cannot be used with cached local, because each node needs its own port")
		case settings.TLSPort != 0 && max(settings.TLSPort-settings.Port, settings.Port-settings.TLSPort) < l.cfg.Nodes:
			return fmt.Errorf("--tls-port must be at least %d away from --port, because the other nodes use the next ports", l.cfg.Nodes)
		case settings.ReadStdin:
			return errors.New("only one node could read standard input: use a regular config file")
		case len(settings.Join) > 0:
			return errors.New("--join cannot be used with cached local, which creates its own cluster")
		}
		if i == 0 {
			if err := readableAgain(settings.File); err != nil {
				return err
			}
			plain, _ := config.SecretsToEnv(common)
			secrets, err := settings.SecretFlags()
			if err != nil {
				return err
			}
			common = slices.Concat(plain, secrets)
			httpPort = settings.HTTPPort // the port may also come from node flags, the environment or a file
		}
		if lacksMaxMemory(&settings) {
			own = append(own, "--maxmemory=0") // the welcome warns once, instead of every node
		}
		if settings.DropIn == config.Yes {
			own = append(own, "--drop-in=no") // or the first node would admit no other
		}
		n.settings = settings
		n.args, n.env = config.SecretsToEnv(slices.Concat(common, own))
		if settings.NoPassword {
			n.args = append(n.args, "--requirepass=") // an empty variable confirms nothing
		}
		cluster, err := control.ClusterOf(n.dir)
		if err != nil {
			return err
		}
		n.fresh = cluster == ""
		l.nodes = append(l.nodes, n)
	}
	return cmp.Or(l.checkHTTPPorts(), l.checkSentinelPorts())
}

// readableAgain rejects a config file that is a pipe or socket, because every node must read it.
func readableAgain(path string) error {
	if path == "" {
		return nil
	}
	info, err := os.Stat(path)
	if err == nil && info.Mode()&(os.ModeNamedPipe|os.ModeSocket) != 0 { // devices such as /dev/null are fine
		err = fmt.Errorf("--config: %s is a pipe, which only one node could read: use a regular file", path)
	}
	return err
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
	return l.await(ctx, func(s *client.Status) bool { return s.Settled(l.cfg.Nodes) && l.allAnswer(ctx) })
}

// await polls the cluster status until wanted returns true. It fails if a node exits and cannot rejoin.
func (l *local) await(ctx context.Context, wanted func(*client.Status) bool) error {
	tick := time.NewTicker(localPoll)
	defer tick.Stop()
	slow := time.NewTicker(localProgressEvery)
	defer slow.Stop()
	for {
		s, err := l.members()[0].status(ctx)
		if l.needsUser = deniedByACL(err); err == nil && wanted(s) || deniesStatus(err) && l.allAnswer(ctx) {
			return nil
		}
		select {
		case <-tick.C:
		case <-slow.C:
			l.log.release()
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
	return errors.New("all nodes have exited")
}

// stop sends SIGTERM to all running nodes, and SIGKILL to those left after stopTime.
func (l *local) stop() {
	l.log.stopping.Store(true)
	started := slices.DeleteFunc(slices.Clone(l.nodes), func(n *child) bool { return n.done == nil })
	for _, n := range started {
		n.signal(syscall.SIGTERM)
	}
	deadline := time.AfterFunc(l.cfg.stopTime, func() {
		for _, n := range started {
			if n.signal(syscall.SIGKILL) {
				l.log.line("local", "node "+n.port+" did not stop within "+l.cfg.stopTime.String()+" and was killed")
			}
		}
	})
	defer deadline.Stop()
	for _, n := range started {
		<-n.done
	}
}
