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

// Tests of ours in which all clients send the same transaction.
const (
	testQueue       = "queue"        // a job goes through the four keys of a queue
	testQueueTagged = "queue-tagged" // the same keys have a hash tag, and so one slot
	testPushShort   = "push-short"   // RPUSH and LPOP on a list of ten elements, and INCR of a key of another owner
	testPushLong    = "push-long"    // the list has a million
)

var fixedTests = []string{testQueue, testQueueTagged, testPushShort, testPushLong}

// queueRuns is for how long a queue is used in a cluster before it is measured: its slots come together meanwhile.
const queueRuns = 10 * time.Second

// asFixed readies the keys of such a test, and has a load send its transaction.
func (s *subject) asFixed(ctx context.Context, test string, d *dataset, o *load.Options) error {
	if test == testPushShort || test == testPushLong {
		return s.asPushes(ctx, test, d, o)
	}
	q := "queue"
	if test == testQueueTagged {
		q = "{queue}"
	}
	sendAlways(o, "INCR "+q+":id", "LPUSH "+q+":wait job", "RPOPLPUSH "+q+":wait "+q+":active", "LREM "+q+":active 1 job", "HINCRBY "+q+":meta done 1")
	if test != testQueue || len(s.ports) < 2 || s.holds == test {
		return nil
	}
	const step = 1000
	for began := time.Now(); time.Since(began) < queueRuns; s.holds = test {
		if _, _, err := load.Closed(ctx, *o, 1, step); err != nil {
			return err
		}
	}
	return nil
}

// asPushes is asFixed for the tests with a list.
func (s *subject) asPushes(ctx context.Context, test string, d *dataset, o *load.Options) error {
	list, counter := "list", "counter"
	if len(s.ports) > 1 && ours(s.name) {
		_, keys, err := s.owners(ctx, d)
		if err != nil {
			return err
		}
		list, counter = string(d.appendKey(nil, keys[0][0])), string(d.appendKey(nil, keys[1][0]))
	}
	if err := s.flush(ctx); err != nil {
		return err
	}
	s.holds = ""
	pushes, each := 1, 10
	if test == testPushLong {
		pushes, each = 1000, 1000
	}
	for range pushes {
		if _, err := ask(ctx, s.port, append([]string{"RPUSH", list}, slices.Repeat([]string{"x"}, each)...)...); err != nil {
			return err
		}
	}
	sendAlways(o, "RPUSH "+list+" x", "INCR "+counter, "LPOP "+list)
	return nil
}

// sendAlways has a load send one transaction again and again.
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

// readReplies reads the replies to so many commands, which count as one request.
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
