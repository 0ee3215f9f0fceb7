package main

import (
	"bufio"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/bench/load"
)

// Custom tests in which all clients send the same transaction.
const (
	testQueue       = "queue"        // a job goes through the four keys of a queue
	testQueueTagged = "queue-tagged" // like testQueue, with all keys in one slot
	testPushShort   = "push-short"   // RPUSH and LPOP on a ten-element list, and INCR on another primary
	testPushLong    = "push-long"    // like testPushShort, with a million elements
)

var fixedTests = []string{testQueue, testQueueTagged, testPushShort, testPushLong}

// queueWarmup gives a cluster time to colocate the queue's slots before the measurement.
const queueWarmup = 10 * time.Second

// asFixed prepares the keys for one of fixedTests, and configures o to send its transaction.
func (s *subject) asFixed(ctx context.Context, test string, d *dataset, o *load.Options) error {
	if test == testPushShort || test == testPushLong {
		return s.asPushes(ctx, test, d, o)
	}
	q := "queue"
	if test == testQueueTagged {
		q = "{queue}"
	}
	sendAlways(o, "INCR "+q+":id", "LPUSH "+q+":wait job", "RPOPLPUSH "+q+":wait "+q+":active", "LREM "+q+":active 1 job", "HINCRBY "+q+":meta done 1")
	if test != testQueue || len(s.ports) < 2 || s.filledWith == test {
		return nil
	}
	const step = 1000
	for began := time.Now(); time.Since(began) < queueWarmup; s.filledWith = test {
		if _, _, err := load.Closed(ctx, *o, 1, step); err != nil {
			return err
		}
	}
	return nil
}

// asPushes fills the list for testPushShort or testPushLong, and configures o to send their transaction.
func (s *subject) asPushes(ctx context.Context, test string, d *dataset, o *load.Options) error {
	list, counter := "list", "counter"
	if len(s.ports) > 1 && isRingcache(s.name) {
		_, keys, err := s.keysByPrimary(ctx, d)
		if err != nil {
			return err
		}
		list, counter = string(d.appendKey(nil, keys[0][0])), string(d.appendKey(nil, keys[1][0]))
	}
	if err := s.flush(ctx); err != nil {
		return err
	}
	s.filledWith = ""
	pushes, each := 1, 10
	if test == testPushLong {
		pushes, each = 1000, 1000
	}
	for range pushes {
		if _, err := query(ctx, s.port, append([]string{"RPUSH", list}, slices.Repeat([]string{"x"}, each)...)...); err != nil {
			return err
		}
	}
	sendAlways(o, "RPUSH "+list+" x", "INCR "+counter, "LPOP "+list)
	return nil
}

// sendAlways configures o to send the given commands as one MULTI block per request.
func sendAlways(o *load.Options, lines ...string) {
	lines = slices.Concat([]string{"MULTI"}, lines, []string{"EXEC"})
	var request []byte
	for _, line := range lines {
		args := strings.Fields(line)
		request = append(request, "*"+strconv.Itoa(len(args))+"\r\n"...)
		for _, arg := range args {
			request = append(appendBulkHead(request, len(arg)), arg+"\r\n"...)
		}
	}
	o.Request = func(b []byte, _ uint64) []byte { return append(b, request...) }
	o.Reply = readReplies(len(lines))
}

// readReplies returns a reader that treats n replies as one.
func readReplies(n int) func(rd *bufio.Reader) (message string, err error) {
	return func(rd *bufio.Reader) (message string, err error) {
		for range n {
			if m, err := load.RESP(rd); err != nil || m != "" {
				return m, err
			}
		}
		return "", nil
	}
}
