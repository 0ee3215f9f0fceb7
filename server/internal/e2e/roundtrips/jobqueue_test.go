//go:build front_portable

package roundtrips

import (
	"strings"
	"sync"
	"time"
)

// The scripts of a job queue in the style of BullMQ. They declare the queue's keys, and build each job's keys from a
// value that they read. takeJob and finishJob return the ID of the next job, or 0.
const (
	queueKeys = `local ids, waiting, active, done, marker, events = unpack(KEYS)
`
	addJob = queueKeys + `
local id = redis.call('INCR', ids)
redis.call('HSET', ARGV[1] .. id, 'payload', 'x')
redis.call('LPUSH', waiting, id)
redis.call('ZADD', marker, 0, 'wake')
redis.call('XADD', events, '*', 'added', id)
return id`
	nextJob = `
local id = redis.call('RPOPLPUSH', waiting, active)
if not id then return 0 end
assert(redis.call('HGET', ARGV[1] .. id, 'payload') == 'x')
redis.call('SET', ARGV[1] .. id .. ':lease', 'held', 'EX', 600)
redis.call('XADD', events, '*', 'started', id)
return tonumber(id)`
	takeJob   = queueKeys + nextJob
	finishJob = queueKeys + `
local job = ARGV[1] .. ARGV[2]
assert(redis.call('GETDEL', job .. ':lease') == 'held')
assert(redis.call('LREM', active, -1, ARGV[2]) == 1)
redis.call('HSET', job, 'result', 'y')
redis.call('ZADD', done, ARGV[2], ARGV[2])` + nextJob
)

// jobQueue is the prefix of a queue's keys.
type jobQueue string

func (q jobQueue) call(script, job, want string) request {
	return evalsha(script, strings.ReplaceAll("6 ~ids ~waiting ~active ~done ~marker ~events ~ ", "~", string(q))+job, want)
}

func (q jobQueue) add(jobs int) request { return q.call(addJob, "", ":N|").times(jobs) }

// life measures from adding a job until a blocked worker has finished it.
func (q jobQueue) life(c *cluster) time.Duration {
	worker, producer := c.connect(0), c.connect(0)
	var wg sync.WaitGroup
	wg.Go(func() {
		worker.do(cmd("BZPOPMIN "+string(q)+"marker 0", "*3|..."))
		worker.do(q.call(takeJob, "", one))
		worker.do(q.call(finishJob, "1", ":0|"))
	})
	settle()
	wg.Go(func() { producer.do(q.add(1)) })
	return timed(wg.Wait)
}

// addForIdle adds 100 jobs, each of which wakes a blocked worker until none is left.
func (q jobQueue) addForIdle(workers int) workload {
	return func(c *cluster) time.Duration {
		var wg sync.WaitGroup
		defer wg.Wait()
		for _, worker := range c.connectAll(workers) {
			wg.Go(func() { worker.do(cmd("BZPOPMIN "+string(q)+"marker 2", "*3|...")) })
		}
		settle()
		return once(q.add(100))(c)
	}
}

// process has a worker finish 100 jobs on one connection. It takes up to 50 jobs one by one, and each starts a chain
// in which finishing a job takes the next.
func (q jobQueue) process() workload {
	return workload(func(c *cluster) time.Duration {
		cn := c.connect(0)
		next := func(script, job string) (id string, found bool) {
			id = strings.Trim(cn.do(q.call(script, job, integer)), ":|")
			return id, id != "0" && id != ""
		}
		return timed(func() {
			var wg sync.WaitGroup
			defer wg.Wait()
			for range 50 {
				id, found := next(takeJob, "")
				if !found {
					return
				}
				wg.Go(func() {
					for found {
						id, found = next(finishJob, id)
					}
				})
				pause(stagger)
			}
		})
	}).after(q.add(100)).leaves("ZCARD "+string(q)+"done", ":100|")
}
