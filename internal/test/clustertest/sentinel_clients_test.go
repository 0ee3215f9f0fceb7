package clustertest

import (
	"net"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// resumedWrites is the number of acknowledged writes that show that a client works.
const resumedWrites = 10

// TestSentinelClients kills the master of real Sentinel clients, and then restarts every node.
func TestSentinelClients(t *testing.T) {
	testenv.Clients(t)
	parallel(t)
	clients := []sentinelClient{{name: "go-redis"}, {name: "redis-py"}, {name: "ioredis"}}
	run := startSentinelRun(t, startRingcacheSentinels(t, "--node-timeout", FailoverTimeout), clients)
	run.kill()
	run.restartAll()
	run.checkWrites()
}

// TestSentinelPauses logs the table of docs/benchmarks.md. It needs `.ci/clients soak`.
func TestSentinelPauses(t *testing.T) {
	testenv.SoakOnly(t, "it measures pauses, and needs Java and Ruby")
	clients := []sentinelClient{
		{name: "go-redis"},
		{name: "redis-py"},
		{name: "ioredis"},
		{name: "node-redis"},
		{name: "jedis"},
		{name: "lettuce"},
		{name: "redisson"},
		{name: "celery", queue: true},
		{name: "sidekiq", queue: true},
	}
	// A Celery worker keeps waiting for the reply of a frozen server, with Redis too.
	tuned := slices.DeleteFunc(slices.Clone(clients), func(c sentinelClient) bool { return c.name == "celery" })
	for i := range tuned {
		tuned[i].tuned = true
	}
	for _, subject := range []struct {
		name  string
		start func(*testing.T) *sentinelHosts
	}{
		{"ringcache", func(t *testing.T) *sentinelHosts {
			return startRingcacheSentinels(t, "--node-timeout", "1s", "--hold", "5s") // the defaults
		}},
		{"redis", startRedisSentinels},
	} {
		t.Run(subject.name+"/default", func(t *testing.T) {
			run := startSentinelRun(t, subject.start(t), clients)
			run.kill()
			run.restartAll()
			run.checkWrites()
		})
		t.Run(subject.name+"/tuned", func(t *testing.T) {
			run := startSentinelRun(t, subject.start(t), tuned)
			run.freeze()
			run.kill()
			run.restartAll()
			run.checkWrites()
		})
	}
}

// sentinelHost is a server and its sentinel, which fail together.
type sentinelHost interface {
	Addr() string
	Kill()
	Stop()
	freeze()
	restart()
}

// sentinelHosts is a ringcache cluster, or Redis with replicas and sentinels.
type sentinelHosts struct {
	hosts       []sentinelHost
	sentinels   []string // the address of each host's sentinel
	waitHealthy func()
	mayLose     bool // replication is asynchronous
}

type sentinelNode struct{ *Node }

func (n sentinelNode) freeze()  { n.Signal(syscall.SIGSTOP) }
func (n sentinelNode) restart() { n.Start() }

func startRingcacheSentinels(t *testing.T, args ...string) *sentinelHosts {
	t.Helper()
	c := &Cluster{t: t, args: append(args, "--client-mode", "standalone")}
	s := &sentinelHosts{waitHealthy: c.WaitHealthy}
	for range 3 {
		port := strconv.Itoa(testenv.FreePort(t))
		s.hosts = append(s.hosts, sentinelNode{c.Add("--sentinel-port", port)})
		s.sentinels = append(s.sentinels, net.JoinHostPort("127.0.0.1", port))
	}
	c.waitFormed()
	return s
}

// master waits until a sentinel names a host as the master, and returns its index.
func (s *sentinelHosts) master(t *testing.T) (index int) {
	t.Helper()
	Eventually(t, readyTimeout, "a sentinel to name the master", func() bool {
		return slices.ContainsFunc(s.sentinels, func(addr string) bool {
			sentinel := redis.NewSentinelClient(&redis.Options{Addr: addr, MaxRetries: -1, DialerRetries: 1})
			defer sentinel.Close()
			named := sentinel.GetMasterAddrByName(t.Context(), sentinelMaster).Val()
			index = slices.IndexFunc(s.hosts, func(h sentinelHost) bool {
				return len(named) == 2 && h.Addr() == net.JoinHostPort(named[0], named[1])
			})
			return index >= 0
		})
	})
	return index
}

// sentinelRun injects faults while clients write.
type sentinelRun struct {
	*sentinelHosts
	t       *testing.T
	writers []*sentinelWriter
}

// startSentinelRun lists the master's own sentinel first, so that the first fault takes both from the clients.
func startSentinelRun(t *testing.T, s *sentinelHosts, clients []sentinelClient) *sentinelRun {
	t.Helper()
	r := &sentinelRun{sentinelHosts: s, t: t}
	first := s.master(t)
	for _, client := range clients {
		r.writers = append(r.writers, startSentinelWriter(t, client, slices.Concat(s.sentinels[first:], s.sentinels[:first])))
	}
	r.awaitClients("the start")
	return r
}

// awaitClients waits until every client works.
func (r *sentinelRun) awaitClients(after string) {
	r.t.Helper()
	goals := make([]int, len(r.writers))
	for i, w := range r.writers {
		goals[i] = len(w.acknowledged()) + resumedWrites
	}
	deadline, stuck := time.Now().Add(readyTimeout), false
	for i, w := range r.writers {
		poll(time.Until(deadline), func() bool { return w.hasDone(goals[i]) || w.ended.Load() })
		if !w.hasDone(goals[i]) {
			r.t.Errorf("%s does not work after %s; its last error: %v", w.key(), after, w.endPhase().lastError)
			stuck = true
		}
	}
	if stuck {
		r.t.FailNow()
	}
}

// measure runs a fault, and logs what each client has seen of it.
func (r *sentinelRun) measure(name string, fault func()) {
	r.t.Helper()
	for _, w := range r.writers {
		w.endPhase()
	}
	fault()
	for _, w := range r.writers {
		phase := w.endPhase()
		r.t.Logf("%-15s %-18s pause %5.1f s, %3d errors, last: %.150v", name, w.key(), phase.pause.Seconds(), phase.errors, phase.lastError)
	}
}

func (r *sentinelRun) kill()   { r.t.Helper(); r.failMaster("kill", sentinelHost.Kill) }
func (r *sentinelRun) freeze() { r.t.Helper(); r.failMaster("freeze", sentinelHost.freeze) }

// failMaster requires every client to resume while its master is down, and then brings the host back.
func (r *sentinelRun) failMaster(name string, fail func(sentinelHost)) {
	r.t.Helper()
	host := r.hosts[r.master(r.t)]
	r.measure(name, func() {
		r.withEmptyQueues(func() { fail(host) })
		r.awaitClients("a " + name)
	})
	host.Kill()
	host.restart()
	r.waitHealthy()
	r.awaitClients("the host's return")
}

// withEmptyQueues calls f while no job is under way. Celery and Sidekiq take jobs with BRPOP, so on any server they
// lose a job whose reply dies with the server.
func (r *sentinelRun) withEmptyQueues(f func()) {
	for _, w := range r.writers {
		if w.queue {
			w.writing.Lock()
			defer w.writing.Unlock()
			last := len(w.acknowledged()) - 1
			Eventually(r.t, readyTimeout, "the last job of "+w.key(), func() bool { return w.hasDone(last) })
		}
	}
	f()
}

// restartAll restarts one host after another, beginning with the master.
func (r *sentinelRun) restartAll() {
	r.t.Helper()
	first := r.master(r.t)
	r.measure("rolling restart", func() {
		for _, host := range slices.Concat(r.hosts[first:], r.hosts[:first]) {
			host.Stop()
			r.awaitClients("a graceful shutdown")
			host.restart()
			r.waitHealthy()
		}
		r.awaitClients("a rolling restart")
	})
}

// checkWrites requires that every acknowledged write is stored, and that every acknowledged job has reached its worker.
func (r *sentinelRun) checkWrites() {
	r.t.Helper()
	reader := redis.NewClient(&redis.Options{Addr: r.hosts[r.master(r.t)].Addr(), ReadTimeout: replyTimeout})
	defer reader.Close()
	for _, w := range r.writers {
		w.writing.Lock() // lets a worker catch up
		defer w.writing.Unlock()
	}
	for _, w := range r.writers {
		acked := w.acknowledged()
		var lost, repeated int
		if w.queue {
			poll(readyTimeout, func() bool {
				lost, repeated = w.jobOutcome(acked)
				return lost == 0
			})
		} else {
			lost, repeated = countOutcome(acked, countElements(r.t, reader, w.key()))
		}
		r.t.Logf("%-18s %5d acknowledged, %d lost, %d repeated", w.key(), len(acked), lost, repeated)
		for id, reason := range w.droppedJobs() {
			r.t.Logf("%-18s dropped job %s, which %s", w.key(), id, reason)
		}
		if lost > 0 && !r.mayLose {
			r.t.Errorf("%s has lost %d acknowledged writes", w.key(), lost)
		}
	}
}

func countElements(t *testing.T, client *redis.Client, key string) map[string]int {
	t.Helper()
	list, err := client.LRange(t.Context(), key, 0, -1).Result()
	if err != nil {
		t.Fatal(err)
	}
	counts := map[string]int{}
	for _, element := range list {
		counts[element]++
	}
	return counts
}
