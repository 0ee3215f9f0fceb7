package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
)

// The names of what can be measured.
const (
	subjectRedis        = "redis-server"
	subjectRedisCluster = "redis-cluster"       // three primaries and three replicas; clients know the slots
	subjectNode         = "ringcache-1"         // one node
	subjectCluster      = "ringcache-3-proxied" // three nodes with a replica each, every request through the first of them
	subjectAware        = "ringcache-3-aware"   // the same, and clients know the slots
	subjectProxy        = "twemproxy-3"         // three redis-servers without replicas behind twemproxy
	subjectMemcached    = "memcached"           // does not speak RESP: see driverOwn
	acksPrimary         = "@primary"            // behind the name of a cluster: its replies wait for no replica
	staysApart          = "@apart"              // behind the name of a cluster: --auto-colocate no
)

// allSubjects are those that are measured unless flags say otherwise.
var allSubjects = []string{
	subjectRedis, subjectNode, subjectMemcached, subjectProxy, subjectCluster, subjectRedisCluster, subjectAware,
}

// knownSubjects are all names.
var knownSubjects = append(slices.Clone(allSubjects), subjectCluster+acksPrimary, subjectAware+acksPrimary, subjectCluster+staysApart)

// Bounds of starting and stopping what is measured.
const (
	startTimeout = 3 * time.Minute // twenty nodes on two processors need a while
	stopTimeout  = 10 * time.Second
	pollEvery    = 50 * time.Millisecond
)

// subject is one server, or one cluster, under load.
type subject struct {
	launcher
	name      string
	dir       string // its files; nothing of those that ran before is in it
	port      int    // clients go here
	aware     bool   // clients know the slots: redis-benchmark --cluster
	memcached bool   // it speaks memcached's text protocol, not RESP
	copies    int    // of each key, that of its primary counted
	ports     []int  // of those that keep keys
	holds     string // what the stores were last filled with
	procs     []*process
}

// visit starts each subject that o asks for alone, has fn measure it, and ends it: others that idle beside it would take processor time,
// a cluster as much as a tenth of a processor. missing says what is left out, as it is not installed.
func (o *options) visit(ctx context.Context, dir string, fn func(*subject) error) (missing []string, err error) {
	for _, name := range o.subjects {
		s, err := o.startSubject(ctx, dir, name, o.threads)
		if errors.Is(err, errMissing) {
			missing = append(missing, strings.TrimPrefix(err.Error(), "start "))
			continue
		}
		if err != nil {
			return missing, err
		}
		err = fn(s)
		s.stop()
		if err != nil {
			return missing, fmt.Errorf("%s: %w", name, err)
		}
	}
	if len(missing) == len(o.subjects) {
		return missing, errors.New("nothing is left to measure: " + strings.Join(missing, "; "))
	}
	return missing, nil
}

// buildCached builds this tree's cached into dir, if one of the subjects needs it.
func (l launcher) buildCached(ctx context.Context, dir string, subjects []string) error {
	if !slices.ContainsFunc(subjects, func(s string) bool { _, cached := cutBuild(s); return ours(s) && cached == "" }) {
		return nil
	}
	if l.build != nil {
		return l.build(ctx, dir)
	}
	out, err := l.command(ctx, "go", "build", "-o", dir, "github.com/ringcache/ringcache/cmd/cached").CombinedOutput()
	if err != nil {
		return fmt.Errorf("go build: %w\n%s", err, out)
	}
	return nil
}

// errMissing is wrapped by what says that a program to compare with is not installed.
var errMissing = errors.New("not installed")

// newSubject is a subject of which nothing runs yet, with a directory of its own in dir, which stop removes.
func (l launcher) newSubject(dir, name string) (*subject, error) {
	files, err := os.MkdirTemp(dir, "run-")
	return &subject{launcher: l, name: name, dir: files, copies: 1}, err
}

// startSubject starts one subject. dir has this tree's cached, if that is needed. After an error nothing of it runs.
func (l launcher) startSubject(ctx context.Context, dir, name string, threads int) (*subject, error) {
	s, err := l.newSubject(dir, name)
	if err != nil {
		return nil, err
	}
	of, cached := cutBuild(name)
	cached = cmp.Or(cached, filepath.Join(dir, "cached"))
	kind, primary := strings.CutSuffix(of, acksPrimary)
	flags := threadFlags(threads)
	if primary {
		flags = append(flags, "--acks", "primary")
	}
	kind, apart := strings.CutSuffix(kind, staysApart)
	if apart {
		flags = append(flags, "--auto-colocate", "no")
	}
	switch {
	case !slices.Contains(knownSubjects, of):
		err = fmt.Errorf("there are %s, and paths of cached (%w)", strings.Join(knownSubjects, ", "), errUsage)
	case kind == subjectRedis:
		err = s.startRedis(ctx)
	case kind == subjectProxy:
		err = s.startProxy(ctx)
	case kind == subjectMemcached:
		s.memcached = true
		err = s.startMemcached(ctx)
	case kind == subjectRedisCluster:
		s.aware, s.copies = true, 2
		err = s.startRedisCluster(ctx)
	case kind == subjectNode:
		err = s.startRingcache(ctx, cached, 1, flags)
	default:
		s.aware, s.copies = kind == subjectAware, 2
		err = s.startRingcache(ctx, cached, 3, flags)
	}
	if err != nil {
		s.stop()
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	return s, nil
}

// single reports whether a subject is one process that speaks RESP.
func single(name string) bool {
	of, _ := cutBuild(name)
	return name == subjectRedis || of == subjectNode
}

// cutBuild takes another build of cached out of a subject's name: its path alone is one node of it, and behind a colon it takes the place of this tree's
// ("ringcache-3-aware:./old/cached").
func cutBuild(name string) (of, cached string) {
	if of, cached, ok := strings.Cut(name, ":"); ok {
		return of, cached
	}
	if strings.ContainsRune(name, filepath.Separator) {
		return subjectNode, name
	}
	return name, ""
}

// ours reports whether a subject is ringcache.
func ours(name string) bool {
	of, _ := cutBuild(name)
	return strings.HasPrefix(of, "ringcache-")
}

// singles are the subjects of a list, comma separated, each of which is one process.
func singles(list string) ([]string, error) {
	subjects := strings.Split(list, ",")
	for _, s := range subjects {
		if !single(s) {
			return nil, fmt.Errorf("-subjects: %s is more than one process, or is not known (%w)", s, errUsage)
		}
	}
	return subjects, nil
}

// ourOrRedis are the subjects of a list, comma separated, each of which is redis-server or ringcache.
func ourOrRedis(list string) ([]string, error) {
	subjects := strings.Split(list, ",")
	for _, s := range subjects {
		if s != subjectRedis && !ours(s) {
			return nil, fmt.Errorf("-subjects: %s is neither %s nor ringcache (%w)", s, subjectRedis, errUsage)
		}
	}
	return subjects, nil
}

// threadFlags are the flags of a node for that many threads; 0 = its default.
func threadFlags(threads int) []string {
	if threads == 0 {
		return nil
	}
	return []string{"--threads", strconv.Itoa(threads)}
}

// startRingcache starts a cluster of the program cached.
func (s *subject) startRingcache(ctx context.Context, cached string, nodes int, flags []string) error {
	ports := freePorts(nodes)
	s.port = ports[0]
	for _, port := range ports {
		if err := s.addNode(cached, port, flags); err != nil {
			return err
		}
	}
	for _, port := range ports {
		if err := s.await(ctx, port, func(ctx context.Context, c *client.Conn) error { return ready(ctx, c, nodes) }); err != nil {
			return err
		}
	}
	return nil
}

// addNode starts one more node of a cluster.
func (s *subject) addNode(cached string, port int, flags []string) error {
	args := append([]string{"--port", strconv.Itoa(port), "--dir", filepath.Join(s.dir, strconv.Itoa(port))}, flags...)
	if len(s.ports) > 0 {
		args = append(args, "--join", addr(s.ports[0]))
	}
	s.ports = append(s.ports, port)
	return s.start(cached, args...)
}

// ready reports an error until the slots are spread over that many nodes.
func ready(ctx context.Context, c *client.Conn, nodes int) error {
	st, err := c.Status(ctx)
	if err != nil {
		return err
	}
	if len(st.Nodes) != nodes || st.Slots.Unserved+st.Slots.Migrating+st.Slots.UnderReplicated > 0 {
		return errors.New("not spread yet")
	}
	for _, n := range st.Nodes {
		if n.State != "up" || n.PrimarySlots < 16384/nodes*9/10 {
			return errors.New("not spread yet")
		}
	}
	return nil
}

// await asks the server on port until ok returns no error.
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

// poll asks again and again until ready returns no error.
func poll(ctx context.Context, port int, ready func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	for {
		err := ready(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("not ready on port %d: %w", port, err)
		case <-tick.C:
		}
	}
}

func addr(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// Ports of nodes, with the shard ports 5500 and the bus ports 10000 above, are below those that systems give to outgoing connections: a load has thousands of
// these, and one could take the port of a node that is about to start. By their range no node's shard port is another one's client port or bus port.
// They are above those of internal/testenv, as tests of both run at the same time.
const (
	lowestPort  = 15_500
	highestPort = 16_500
)

// freePorts finds n ports that are free now, whose shard ports and bus ports are free as well.
func freePorts(n int) []int {
	var ports []int
	for len(ports) < n {
		port := lowestPort + rand.IntN(highestPort-lowestPort)
		if !slices.Contains(ports, port) && isFree(port) && isFree(port+5500) && isFree(port+10000) {
			ports = append(ports, port)
		}
	}
	return ports
}

func isFree(port int) bool {
	l, err := net.Listen("tcp", addr(port))
	if err == nil {
		l.Close()
	}
	return err == nil
}
