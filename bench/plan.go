package main

import (
	"slices"
	"strings"
)

// Load generators.
const (
	driverRedis = "redis-benchmark"
	// driverOwn also speaks memcached's protocol. It uses more CPU, so results are comparable only within one driver.
	driverOwn = "bench/load"
)

// point is one combination of benchmark parameters.
type point struct {
	driver, test         string
	depth, size, clients int
}

// plan returns the points to measure, grouped by value size. It varies the size and the client count separately, each
// at every pipeline depth, because the full cross product would take hours.
func (o *options) plan() [][]point {
	bySize := make([][]point, len(o.sizes))
	for i, size := range o.sizes {
		for k, clients := range o.clients {
			if i > 0 && k > 0 {
				continue
			}
			for _, depth := range o.pipelines {
				for _, test := range o.tests {
					driver := driverRedis
					if isOwn(test) {
						driver = driverOwn
					}
					bySize[i] = append(bySize[i], point{driver, test, depth, size, clients})
					if i == 0 && k == 0 && slices.Contains(o.subjects, subjectMemcached) && (test == "get" || test == "set") {
						bySize[i] = append(bySize[i], point{driverOwn, test, depth, size, clients})
					}
				}
			}
		}
	}
	return bySize
}

// drives reports whether s is to be measured with p's load generator and test.
func (p *point) drives(s *subject) bool {
	switch {
	case p.driver != driverOwn:
		return !s.memcached
	case isOwn(p.test):
		return !s.memcached && !s.clusterAware
	}
	return oneProcess(s.name) // GET or SET, for the comparison with memcached
}

const (
	// minRequests is the minimum per round at small pipeline depths, if -requests allows. It suffices for a p99.9.
	minRequests = 100_000
	// bytesPerRequestCost is the value size that costs as much as one extra request.
	bytesPerRequestCost = 2 << 10
	// lrangeCost is the cost of an LRANGE relative to other requests.
	lrangeCost = 10
	// maxValues limits the total size of a subject's values, in bytes, before replication.
	maxValues = 128 << 20
)

// requestsAt returns the number of requests per round.
func (o *options) requestsAt(p *point) int {
	n := o.requests
	if p.depth < 16 {
		n = min(n, max(n*p.depth/16, minRequests))
	}
	if strings.HasPrefix(p.test, "lrange") {
		n /= lrangeCost
	}
	return max(n/(1+p.size/bytesPerRequestCost), 1)
}

// keysAt returns the number of distinct keys for a value size.
func (o *options) keysAt(size int) int { return min(o.keys, max(maxValues/size, 1)) }
