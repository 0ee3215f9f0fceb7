package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/ports"
)

// Names of the systems under test, for -subjects.
const (
	subjectRedis        = "redis-server"
	subjectValkey       = "valkey-server"
	subjectRedisCluster = "redis-cluster"        // three primaries and three replicas; cluster-aware clients
	subjectNode         = "ringcache-1"          // one node
	subjectCluster      = "ringcache-3-proxied"  // three nodes, one replica per slot; all clients on the first node
	subjectAware        = "ringcache-3-aware"    // like subjectCluster, with cluster-aware clients
	subjectTen          = "ringcache-10-proxied" // like subjectCluster, with ten nodes
	subjectProxy        = "twemproxy-3"          // three redis-servers without replicas behind twemproxy
	subjectMemcached    = "memcached"            // driven by bench/load, as it does not speak RESP
	noColocate          = "@apart"               // name suffix that adds --auto-colocate no
	compressed          = "@lz4"                 // name suffix that adds --value-compression yes
)

// allSubjects is the default for -subjects.
var allSubjects = []string{
	subjectRedis, subjectNode, subjectMemcached, subjectProxy, subjectCluster, subjectRedisCluster, subjectAware,
}

var knownSubjects = append(slices.Clone(allSubjects), subjectValkey, subjectTen, subjectApart)

var nodesOf = map[string]int{subjectNode: 1, subjectCluster: 3, subjectAware: 3, subjectTen: 10}

const (
	startTimeout = 3 * time.Minute // enough for twenty nodes on two cores
	stopTimeout  = 10 * time.Second
	pollEvery    = 50 * time.Millisecond
)

// subject is one server, or one cluster, under load.
type subject struct {
	launcher
	name         string
	dir          string // fresh directory for data and logs
	port         int    // the port that clients connect to
	clusterAware bool   // clients route by slot, as with redis-benchmark --cluster
	memcached    bool   // it speaks memcached's text protocol, not RESP
	copies       int    // replication factor, including the primary
	ports        []int  // client ports of the data nodes, excluding proxies
	filledWith   string // identifies the current contents, to skip refills
	procs        []*process
	tlsConfig    *tls.Config // for measured connections; nil without TLS
}

// forEachSubject starts each subject, calls fn and stops it. Only one runs at a time, because an idle cluster can use a
// tenth of a core. missing lists the subjects that are not installed.
func (o *options) forEachSubject(ctx context.Context, dir string, fn func(*subject) error) (missing []string, err error) {
	for _, name := range o.subjects {
		l := o.launcher
		base := l.secure.cutSuffixes(name)
		s, err := l.startSubject(ctx, dir, base, o.threads)
		if errors.Is(err, errMissing) || errors.Is(err, errPlainOnly) {
			missing = append(missing, strings.TrimPrefix(err.Error(), "start "))
			continue
		}
		if err != nil {
			return missing, err
		}
		s.name = name
		err = fn(s)
		s.stop()
		if err != nil {
			return missing, fmt.Errorf("%s: %w", name, err)
		}
	}
	if len(missing) == len(o.subjects) {
		return missing, errors.New("no subject is installed: " + strings.Join(missing, "; "))
	}
	return missing, nil
}

// withEach is like forEachSubject, but skips no subject, and saves the time of a graceful shutdown.
func (o *options) withEach(ctx context.Context, dir string, names []string, fn func(*subject) error) error {
	for _, name := range names {
		s, err := o.startSubject(ctx, dir, name, o.threads)
		if err != nil {
			return err
		}
		err = fn(s)
		s.kill()
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// withNodes calls fn with n processes of a single-process subject: a cluster of nodes with the given flags, or
// independent Redis servers.
func (l launcher) withNodes(ctx context.Context, dir, name string, n int, flags []string, fn func(*subject) error) error {
	s, err := l.newSubject(dir, name)
	if err != nil {
		return err
	}
	defer s.kill()
	if isRingcache(name) {
		err = s.startRingcache(ctx, cachedOf(dir, name), n, flags)
	}
	for err == nil && len(s.ports) < n {
		err = s.startRedis(ctx)
	}
	if err == nil {
		err = fn(s)
	}
	if err != nil {
		return fmt.Errorf("%d of %s: %w", n, name, err)
	}
	return nil
}

// skipMissing returns err, unless it says that a subject is not installed, which it only prints.
func skipMissing(stderr io.Writer, err error) error {
	if !errors.Is(err, errMissing) {
		return err
	}
	fmt.Fprintln(stderr, "bench: skipped:", err)
	return nil
}

// newWorkDir creates a temporary directory, and builds cached into it if needed. The caller must remove the directory.
func (l launcher) newWorkDir(ctx context.Context, subjects []string) (string, error) {
	dir, err := os.MkdirTemp("", "ringcache-bench-")
	if err != nil {
		return "", err
	}
	if err := l.buildCached(ctx, dir, subjects); err != nil {
		_ = os.RemoveAll(dir)
		return "", err
	}
	return dir, nil
}

// buildCached builds this tree's cached into dir, if one of the subjects needs it.
func (l launcher) buildCached(ctx context.Context, dir string, subjects []string) error {
	if !slices.ContainsFunc(subjects, func(s string) bool { _, cached := cutBuild(s); return isRingcache(s) && cached == "" }) {
		return nil
	}
	if l.build != nil {
		return l.build(ctx, dir)
	}
	return l.goBuild(ctx, dir, "cmd/cached")
}

// buildCachectl returns the given path, or else builds this tree's cachectl into dir.
func (l launcher) buildCachectl(ctx context.Context, dir, given string) (path string, err error) {
	if given != "" {
		return given, nil
	}
	return filepath.Join(dir, "cachectl"), l.goBuild(ctx, dir, "cmd/cachectl")
}

func (l launcher) goBuild(ctx context.Context, dir, pkg string) error {
	out, err := l.command(ctx, "go", "build", "-o", dir, "github.com/ringcache/ringcache/"+pkg).CombinedOutput()
	if err != nil {
		return fmt.Errorf("go build: %w\n%s", err, out)
	}
	return nil
}

var (
	errMissing   = errors.New("not installed")
	errPlainOnly = errors.New("not measured with TLS or users")
)

// newSubject creates a subject without processes, and a directory for it under dir, which stop removes.
func (l launcher) newSubject(dir, name string) (*subject, error) {
	files, err := os.MkdirTemp(dir, "run-")
	return &subject{launcher: l, name: name, dir: files, copies: 1}, err
}

// startSubject starts the named subject, using the cached in dir by default. On error, it leaves nothing running.
func (l launcher) startSubject(ctx context.Context, dir, name string, threads int) (*subject, error) {
	s, err := l.newSubject(dir, name)
	if err != nil {
		return nil, err
	}
	of, _ := cutBuild(name)
	of, compression := cutCompression(of)
	of, journal := cutJournal(of)
	flags := slices.Concat(threadFlags(threads), journal, compression, l.serverFlags)
	kind, colocateOff := strings.CutSuffix(of, noColocate)
	if colocateOff {
		flags = append(flags, "--auto-colocate", "no")
	}
	if s.secure.tls {
		err = s.createCertificates()
	}
	switch {
	case err != nil:
	case s.secure != security{} && (kind == subjectProxy || kind == subjectMemcached):
		err = errPlainOnly
	case !slices.Contains(knownSubjects, of):
		err = fmt.Errorf("unknown subject; use one of %s, or the path of a cached binary (%w)", strings.Join(knownSubjects, ", "), errUsage)
	case kind == subjectRedis || kind == subjectValkey:
		s.name = kind
		err = s.startRedis(ctx, slices.Concat(journal, l.moduleFlags(), l.serverFlags)...)
	case kind == subjectProxy:
		err = s.startProxy(ctx)
	case kind == subjectMemcached:
		s.memcached = true
		err = s.startMemcached(ctx)
	case kind == subjectRedisCluster:
		s.clusterAware, s.copies = true, 2
		err = s.startRedisCluster(ctx)
	default:
		s.clusterAware, s.copies = kind == subjectAware, min(2, nodesOf[kind])
		err = s.startRingcache(ctx, cachedOf(dir, name), nodesOf[kind], flags)
	}
	if err == nil && s.secure.logsIn() {
		err = s.createUser(ctx)
	}
	if err != nil {
		s.stop()
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	return s, nil
}

// cutJournal removes a suffix such as @everysec from a subject's name, and returns the flags that it stands for.
func cutJournal(name string) (rest string, flags []string) {
	for _, policy := range []string{"always", "everysec"} {
		if rest, ok := strings.CutSuffix(name, "@"+policy); ok && (rest == subjectRedis || rest == subjectValkey || isRingcache(rest)) {
			return rest, []string{"--appendonly", "yes", "--appendfsync", policy}
		}
	}
	return name, nil
}

// cutCompression is like cutJournal, for @lz4.
func cutCompression(name string) (rest string, flags []string) {
	if rest, ok := strings.CutSuffix(name, compressed); ok && isRingcache(rest) {
		return rest, []string{"--value-compression", "yes"}
	}
	return name, nil
}

// single reports whether a subject is one process that speaks RESP.
func single(name string) bool {
	of, _ := cutBuild(name)
	return name == subjectRedis || of == subjectNode
}

// cutBuild splits a name such as "ringcache-3-aware:./old/cached" into subject and binary. A bare path means one node.
func cutBuild(name string) (of, cached string) {
	if of, cached, ok := strings.Cut(name, ":"); ok {
		return of, cached
	}
	if strings.ContainsRune(name, filepath.Separator) {
		return subjectNode, name
	}
	return name, ""
}

// cachedOf returns the binary that a subject names, or else the one in dir.
func cachedOf(dir, name string) string {
	_, cached := cutBuild(name)
	return cmp.Or(cached, filepath.Join(dir, "cached"))
}

func isRingcache(name string) bool {
	of, _ := cutBuild(name)
	return strings.HasPrefix(of, "ringcache-")
}

// parseSingleProcess splits a list of subjects, each of which must be a single RESP process, or in also.
func parseSingleProcess(list string, also ...string) ([]string, error) {
	subjects := strings.Split(list, ",")
	for _, s := range subjects {
		if of, _ := cutBuild(s); !single(s) && !slices.Contains(also, of) {
			names := strings.Join(append([]string{subjectRedis, subjectNode}, also...), ", ")
			return nil, fmt.Errorf("-subjects: %s is not %s or the path of a cached binary (%w)", s, names, errUsage)
		}
	}
	return subjects, nil
}

// parseRingcacheOrRedis splits a list of subjects, each of which must be ringcache or redis-server.
func parseRingcacheOrRedis(list string) ([]string, error) {
	subjects := strings.Split(list, ",")
	for _, s := range subjects {
		if s != subjectRedis && !isRingcache(s) {
			return nil, fmt.Errorf("-subjects: %s is neither %s nor ringcache (%w)", s, subjectRedis, errUsage)
		}
	}
	return subjects, nil
}

func threadFlags(threads int) []string {
	if threads == 0 {
		return nil
	}
	return []string{"--threads", strconv.Itoa(threads)}
}

// startRingcache starts a cluster and waits until it is ready.
func (s *subject) startRingcache(ctx context.Context, cached string, nodes int, flags []string) error {
	free := freePorts(nodes)
	s.port = free[0]
	for _, port := range free {
		if err := s.addNode(cached, port, flags); err != nil {
			return err
		}
	}
	for _, port := range free {
		if err := s.await(ctx, port, func(ctx context.Context, c *client.Conn) error { return ready(ctx, c, nodes) }); err != nil {
			return err
		}
	}
	return nil
}

func (s *subject) addNode(cached string, port int, flags []string) error {
	args := append([]string{"--port", strconv.Itoa(port), "--dir", filepath.Join(s.dir, strconv.Itoa(port))}, flags...)
	if len(s.ports) > 0 {
		args = append(args, "--join", addr(s.ports[0]))
	}
	s.ports = append(s.ports, port)
	return s.start(cached, append(args, s.serverTLSFlags(port)...)...)
}

// ready returns an error unless the cluster is healthy and balanced over the given number of nodes.
func ready(ctx context.Context, c *client.Conn, nodes int) error {
	st, err := c.Status(ctx)
	if err != nil {
		return err
	}
	if len(st.Nodes) != nodes || st.Slots.Unserved+st.Slots.Migrating+st.Slots.UnderReplicated > 0 {
		return errors.New("the slots are not distributed yet")
	}
	for _, n := range st.Nodes {
		if n.State != "up" || n.PrimarySlots < 16384/nodes*9/10 {
			return errors.New("the slots are not distributed yet")
		}
	}
	return nil
}

// await polls the server on port until ok returns nil.
func (s *subject) await(ctx context.Context, port int, ok func(context.Context, *client.Conn) error) error {
	return poll(ctx, port, func(ctx context.Context) error {
		c, err := client.Dial(ctx, addr(port), client.Options{})
		if err != nil {
			return err
		}
		defer c.Close()
		return ok(ctx, c)
	})
}

func addr(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// Client ports, shard ports (+5500) and bus ports (+10000) do not overlap. They lie below the ephemeral range, where a
// load's connections could occupy them, and above the ports of internal/test/testenv, whose tests run concurrently.
const (
	lowestPort  = 15_500
	highestPort = 16_500
)

// freePorts finds n ports that are free now, whose TLS ports, shard ports and bus ports are free as well.
func freePorts(n int) []int {
	var free []int
	for len(free) < n {
		port := lowestPort + rand.IntN(highestPort-lowestPort)
		if !slices.Contains(free, port) && isFreeForNode(port) && isFreeForNode(port+tlsPortOffset) {
			free = append(free, port)
		}
	}
	return free
}

func isFreeForNode(port int) bool { return isFree(port) && isFree(port+5500) && isFree(port+10000) }

func isFree(port int) bool { return ports.Probe(addr(port)) == nil }
