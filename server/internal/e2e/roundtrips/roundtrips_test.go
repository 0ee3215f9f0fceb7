//go:build front_portable

package roundtrips

import (
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

const (
	countScript   = `return redis.call('INCRBY', KEYS[1], 1)`
	derivedScript = `return redis.call('INCRBY', KEYS[1] .. '/hits', 1)`
	ticketScript  = `local ticket = redis.call('INCR', KEYS[1]); redis.call('SET', KEYS[2], ticket); return ticket`
	limiterScript = `
redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', 40)
redis.call('ZADD', KEYS[1], 100, 'request')
return redis.call('ZCARD', KEYS[1])`
	library = "#!lua name=counters\nredis.register_function('count', function(KEYS) " + countScript + " end)"
)

// row is a workload, and the most round trips that it may take. The Go scheduler orders the events of one instant, so
// a figure can vary if requests compete. The limit of such a row must be far above the highest figure of many runs.
type row struct {
	name  string
	limit float64
	work  workload
}

// TestVirtualRoundTrips logs and limits the round trips of each row, including the one between client and node.
func TestVirtualRoundTrips(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // saves a third of the CPU time, which idle threads spend spinning

	// The rows share a cluster, because starting it costs more than most of them. They are subtests of the outer test,
	// because that of a synctest bubble cannot have any.
	subtest := t.Run
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes := startNodes(t, rtt)
		warmUp(newCluster(t, nodes))
		for _, r := range slices.Concat(singleRows(), pipelineRows(), concurrentRows(), multiplexedRows(), queueRows(), strictRows()) {
			subtest(r.name, func(t *testing.T) {
				trips := float64(r.work(newCluster(t, nodes))) / float64(rtt)
				t.Logf("%-36s %7.1f round trips, limit %g", r.name, trips, r.limit)
				if trips > r.limit {
					t.Error("too many round trips")
				}
			})
		}
	})
}

// Within a zone, a few clients per node still leave it idle while they wait, so their pushes must travel in batches.
func TestVirtualRoundTripsInOneZone(t *testing.T) {
	const zoneRTT, limit = 300 * time.Microsecond, 50
	nodetest.InVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, startNodes(t, zoneRTT))
		warmUp(c)
		clients(nodeCount, 20, cmd("GET @", null).numbered)(c) // reads take one round trip between nodes
		trips := clients(15, 2, cmd("LPUSH @ v", one).times(100).numbered)(c) / zoneRTT
		if t.Logf("%d round trips, limit %d", trips, limit); trips > limit {
			t.Error("too many round trips")
		}
	})
}

// warmUp loads the scripts, and makes each node open its connections for transactions.
func warmUp(c *cluster) {
	for i, nd := range c.nodes {
		var load nodetest.Pipeline
		for _, source := range []string{countScript, derivedScript, ticketScript, limiterScript, addJob, takeJob, finishJob} {
			load.Add("$40|"+digest(source)+"|", "SCRIPT", "LOAD", source)
		}
		load.Add("$8|counters|", "FUNCTION", "LOAD", library)
		load.Check(c.t, nd.Client(c.t), "loading scripts")
		keys := []string{"$0", "$1", "$2", "$0", "$1"}[i:][:nodeCount]
		c.connect(i).do(cmd("SUNIONSTORE "+strings.Join(keys, " "), ":0|"))
	}
}

func singleRows() []row {
	set, get := cmd("SET @ v", ok), cmd("GET @", null)
	return []row{
		{"single-connect", 4, handshake},
		{"single-get-local", 1, once(cmd("GET $0", null))},
		{"single-set-local", 2, once(cmd("SET $0 v", ok))},
		{"single-get", 2, once(cmd("GET $1", null))},
		{"single-set", 3, once(cmd("SET $1 v", ok))},
		{"single-set-slow-third-node", 4, unrelatedWrites},
		{"single-mget-100", 2, once(variadic("MGET", "@", 100, "*100|"+strings.Repeat(null, 100)))},
		{"single-mset-100", 3, once(variadic("MSET", "@ v", 100, ok))},
		{"single-multi-one-key", 3, once(cmd("INCR $1", one).then("EXPIRE $1 600", one).multi())},
		{"single-multi-two-nodes", 4, once(cmd("INCR $1", one).then("INCR $2", one).multi())},
		{"single-multi-100-sets", 3, once(set.times(100).multi())},
		{"single-multi-100-gets", 3, once(get.times(100).multi())},
		{"single-multi-1000-sets", 3, once(set.times(1000).multi())},
		{"single-watch-one-key", 7, once(cmd("WATCH $1", ok), cmd("GET $1", null), cmd("SET $1 v", ok).multi())},
		{"single-watch-two-nodes", 9, once(
			cmd("WATCH $1 $2", ok), cmd("MGET $1 $2", "*2|"+null+null), cmd("SET $1 v", ok).then("SET $2 v", ok).multi())},
		{"single-script-one-key", 3, once(evalsha(countScript, "1 $1", one))},
		{"single-script-two-nodes", 4, once(evalsha(ticketScript, "2 $1 $2", one))},
		{"single-brpop-blocked", 3, delivery("$1")},
		{"single-brpop-3-lists-blocked", 4, delivery("$0 $2 $1")},
		{"single-brpop-3-lists-ready", 4, once(cmd("BRPOP $0 $2 $1 0", popped)).after(cmd("LPUSH $1 job", one))},
		{"scan", 220, scan},
	}
}

func pipelineRows() []row {
	const entryID = "$#|#-#|"
	set, hset := cmd("SET @ v", ok), cmd("HSET @ f v", one)
	return []row{
		{"pipeline-1000-gets", 7, once(cmd("GET @", null).times(1000))},
		{"pipeline-1000-sets", 4, once(set.times(1000))},
		{"pipeline-10000-sets", 8, once(set.times(10_000))},
		{"pipeline-hset-zadd", 20, once(hset.then("ZADD $1 1 @", one).times(500))},
		{"pipeline-set-lpush", 20, once(set.then("LPUSH $1 @", ":N|").times(500))},
		{"pipeline-set-publish", 20, once(set.then("PUBLISH $1 @", ":0|").times(500))},
		{"pipeline-1000-lists", 40, once(cmd("LPUSH @ v", one).times(1000)).leaves("DBSIZE", ":1000|")},
		{"pipeline-50-lists-20-each", 30, once(slices.Repeat(cmd("LPUSH @ v", integer), 20).times(50))},
		{"pipeline-tracking", 20, once(cmd("CLIENT TRACKING ON", ok), set.then("LPUSH $1 @", ":N|").times(100))},
		{"pipeline-lmove-local", 10, once(cmd("LPUSH $0 v", one).then("LMOVE $0 $0done LEFT LEFT", "$1|v|").
			then("LPUSH b v", ":N|").times(50))}, // b is in another slot of node 0
		{"pipeline-100-channels", 4, once(cmd("PUBLISH @ v", ":0|").times(100))},
		{"pipeline-100-channels-subscribed", 5, once(cmd("PUBLISH @ v", ":2|").times(100)).subscribed()},
		{"pipeline-100-channels-remote-first", 5, once(slices.Concat(cmd("PUBLISH $1 v", ":2|"), cmd("PUBLISH @ v", ":2|").times(99))).subscribed()},
		{"pipeline-lpush-publish", 20, once(cmd("LPUSH @ v", one).then("PUBLISH @news v", ":2|").times(100)).subscribed()},
		{"pipeline-set-publish-100-channels", 20, once(set.then("PUBLISH @news v", ":2|").times(100)).subscribed()},
		{"pipeline-100-channels-tagged", 4, once(cmd("PUBLISH $1@ v", ":0|").times(100))},
		{"pipeline-500-streams", 40, once(cmd("XADD @ * f v", entryID).then("EXPIRE @ 600", one).times(500))},
		{"pipeline-one-stream", 4, once(cmd("XADD $1 * f v", entryID).then("EXPIRE $1 600", one).times(500))},
		{"pipeline-lmove", 25, once(cmd("LMOVE $1 $2 LEFT RIGHT", "$1|v|").times(100)).
			after(variadic("LPUSH $1", "v", 100, ":100|")).leaves("LLEN $2", ":100|")},
		{"pipeline-multis-one-key", 4, once(cmd("INCR @", one).then("EXPIRE @ 600", one).multi().times(100))},
		{"pipeline-multis-two-keys", 12, once(set.then("SET @other v", ok).multi().times(100))},
		{"pipeline-multis-index", 16, once(hset.then("SADD $1 @", one).multi().times(100))},
		{"pipeline-scripts-incr", 4, once(evalsha(countScript, "1 @", one).times(100))},
		{"pipeline-scripts-zadd", 20, once(evalsha(limiterScript, "1 @", one).times(100))},
		{"pipeline-scripts-tagged", 14, once(evalsha(derivedScript, "1 $1@", one).times(100))},
		{"pipeline-scripts-two-nodes", 20, once(evalsha(ticketScript, "2 $1 $2", ":N|").times(100))},
		{"pipeline-functions", 20, once(cmd("FCALL count 1 @", one).times(100))},
	}
}

func concurrentRows() []row {
	const neighbor = "c" // a key of node 1, in another slot than $1
	set, incr := cmd("SET @ v", ok), cmd("INCR $1", integer)
	wide := set.times(100).multi()
	counting := func(r request) workload { return clients(50, 8, r.numbered).leaves("GET $1", "$3|400|") }
	return []row{
		{"clients-incr", 4, counting(incr)},
		{"clients-get-written-key", 4, clients(1, 20, cmd("GET $1", "$#|#|").numbered).during(10, incr).after(incr)},
		{"clients-get-other-key", 3, clients(1, 20, cmd("GET $1", null).numbered).during(10, cmd("INCR "+neighbor, integer))},
		{"clients-brpop", 5, clients(50, 4, cmd("BRPOP $0 $2 $1 0", popped).numbered).
			after(variadic("LPUSH $1", "job", 300, ":300|")).leaves("LLEN $1", ":100|")},
		{"clients-multi-same-keys", 10, counting(incr.then("INCR $2", integer).multi())},
		{"clients-multi-shared-first", 14, counting(slices.Concat(incr, set).multi())},
		{"clients-multi-shared-last", 14, counting(slices.Concat(set, incr).multi())},
		{"clients-script-same-keys", 14, counting(evalsha(ticketScript, "2 $1 $2", integer))},
		{"clients-script-colocated", 5, counting(evalsha(ticketScript, "2 $1 "+neighbor, integer))},
		{"clients-script-shared-and-own", 20, counting(evalsha(ticketScript, "2 $1 @", integer))},
		{"clients-multi-read-only", 20, clients(50, 6, readTenOfHundred)},
		{"clients-10-wide-multis", 15, clients(10, 4, wide.numbered).leaves("DBSIZE", ":4000|")},
		{"clients-50-wide-multis", 35, clients(50, 2, wide.numbered).leaves("DBSIZE", ":10000|")},
		{"clients-wide-and-narrow-multis", 45, clients(50, 2, wide.numbered).during(20, set.times(2).multi())},
		{"clients-pipelines-100-channels", 40, clients(50, 2, cmd("PUBLISH @ v", ":2|").times(100).numbered).subscribed()},
		{"clients-pipelines-100-lists", 35, clients(50, 2, cmd("LPUSH @ v", one).times(100).numbered)},
	}
}

func multiplexedRows() []row {
	set, toQueue, toOwnList := cmd("SET @ v", ok), cmd("LPUSH $1 @", integer), cmd("LPUSH @list v", one)
	return []row{
		{"multiplexed-get-set", 4, callers(100, set, cmd("GET @", null))},
		{"multiplexed-one-list", 20, callers(100, set, toQueue).leaves("LLEN $1", ":300|")},
		{"multiplexed-many-lists", 20, callers(100, set, toOwnList)},
		{"multiplexed-never-idle-one-list", 20, neverIdle(500, slices.Concat(set, toQueue)).leaves("LLEN $1", ":500|")},
		{"multiplexed-never-idle-many-lists", 20, neverIdle(500, slices.Concat(set, toOwnList))},
	}
}

func queueRows() []row {
	const tagged, untagged jobQueue = "$1:", "jobs:"
	return []row{
		{"queue-tagged-add", 3, once(tagged.add(1))},
		{"queue-tagged-life", 11, tagged.life},
		{"queue-tagged-add-100", 30, once(tagged.add(100))},
		{"queue-tagged-add-100-idle-workers", 30, tagged.addForIdle(50)},
		{"queue-tagged-process-100", 160, tagged.process()},
		{"queue-untagged-add", 4, once(untagged.add(1))},
		{"queue-untagged-life", 25, untagged.life},
		{"queue-untagged-add-100", 30, once(untagged.add(100))},
		{"queue-untagged-add-100-idle-workers", 100, untagged.addForIdle(4)},
		{"queue-untagged-process-100", 859, untagged.process()},
	}
}

// strictRows have strict-order on.
func strictRows() []row {
	set, get := cmd("SET @ v", ok), cmd("GET @", null)
	rows := []row{
		{"strict-get", 2, once(cmd("GET $1", null))},
		{"strict-set", 3, once(cmd("SET $1 v", ok))},
		{"strict-set-local", 2, once(cmd("SET $0 v", ok))},
		{"strict-mget-100", 3, once(variadic("MGET", "@", 100, "*100|"+strings.Repeat(null, 100)))},
		{"strict-mset-100", 3, once(variadic("MSET", "@ v", 100, ok))},
		{"strict-2-sets", 5, once(cmd("SET $1 v", ok).then("SET $2 v", ok))},
		{"strict-2-gets", 3, once(cmd("GET $1", null).then("GET $2", null))},
		{"strict-1000-sets-one-slot", 4, once(cmd("SET $1@ v", ok).times(1000))},
		{"strict-1000-sets-one-local-slot", 3, once(cmd("SET $0@ v", ok).times(1000))},
		{"strict-1000-sets-one-node", 20, once(setsOn(1, 1000))},
		{"strict-1000-sets-local", 15, once(setsOn(0, 1000))},
		{"strict-1000-sets", 30, once(set.times(1000))},
		{"strict-1000-gets", 40, once(get.times(1000))},
		{"strict-set-publish", 400, once(set.then("PUBLISH $1 @", ":0|").times(100))},
		{"strict-multiplexed-get-set", 20, callers(100, set, get)},
		{"strict-clients-local", 30, clients(30, 1, func(i int) request { return setsOn(ring.Index(i%nodeCount), 100) })},
	}
	for i := range rows {
		rows[i].work = rows[i].work.inStrictOrder()
	}
	return rows
}

// setsOn writes n keys of one primary.
func setsOn(primary ring.Index, n int) (r request) {
	for i := 0; len(r) < n; i++ {
		if key := strconv.Itoa(i); primaryOf(nodetest.SlotOf(key)) == primary {
			r = append(r, command{"SET " + key + " v", ok})
		}
	}
	return r
}
