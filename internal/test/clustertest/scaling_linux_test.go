package clustertest

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha1"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

const (
	smallInput = 10_000
	largeInput = 100_000
	maxGrowth  = 15 // of CPU time, from smallInput to largeInput

	// A garbage collection can cost more than a request, and rarely hits a single small one. So a suspect request is
	// measured again, in rounds of one large request and the same input in small ones, and the averages are compared.
	// Averages of eight rounds can still be a third too high.
	maxRounds    = 40
	roundsBudget = 20 * time.Second // of CPU time, for the large requests

	fewValues = 5 // of repeated keys and elements
)

// expectedError matches the errors for documented limits and missing keys.
var expectedError = regexp.MustCompile(`can block on at most 4096 keys|too many keys are watched|too many tracking prefixes|` +
	`repeats an argument too many times|^-NOGROUP|new objects must be created at the root`)

// TestScaling checks that no request's CPU time grows much faster than its number of keys, arguments or commands. It
// counts the CPU time of all three nodes, replication and cleanup included. Subtests are named COMMAND/shape.
func TestScaling(t *testing.T) {
	testenv.Timed(t, "it compares CPU times")
	c := Start(t, Options{Args: []string{"--node-timeout", "30s", "--auto-colocate", "no", "--maxmemory", "2gb"}})
	c.WaitBalanced()
	s := &scaling{cluster: c, tag: remoteTag(t, c.Nodes[0])}
	s.send(t, s.encode(scalingSetup, scalingShape{}, 0), nil)
	for _, g := range scalingGroups {
		s.stale = true
		for i, request := range slices.Concat(g.keeps, g.changes) {
			t.Run(requestName(request), func(t *testing.T) {
				for _, shape := range g.shapes {
					if !shape.multi || !strings.Contains(request, ";") {
						t.Run(shape.name, func(t *testing.T) {
							s.compare(t, scalingRun{g.data, request, shape, i >= len(g.keeps), expectedError})
						})
					}
				}
			})
		}
	}
	for _, request := range scalingRejected {
		t.Run(requestName(request)+"/rejected", func(t *testing.T) {
			s.compare(t, scalingRun{request: request, shape: scalingShape{name: "rejected"}, expected: regexp.MustCompile(`^-ERR`)})
		})
	}
}

var commandWord = regexp.MustCompile(`^[A-Z_]+`)

// requestName joins the first words of a template's commands.
func requestName(template string) string {
	var names []string
	for _, args := range expand(template, 1, func(word string, _ int) string { return word }) {
		names = append(names, commandWord.FindString(args[0]))
	}
	return strings.Join(names, "+")
}

// remoteTag returns a hash tag whose primary is not n, so that requests with it are also forwarded.
func remoteTag(t *testing.T, n *Node) string {
	t.Helper()
	ranges, err := n.Client().ClusterSlots(context.Background()).Result() //nolint:staticcheck // it has the ranges in the simplest form
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; ; i++ {
		tag := fmt.Sprintf("{%d}", i)
		slot := int(ring.SlotOf([]byte(tag)))
		for _, r := range ranges {
			if r.Start <= slot && slot <= r.End && !n.IsAt(r.Nodes[0].Addr) {
				return tag
			}
		}
	}
}

// scaling is the cluster of TestScaling and the state of its data.
type scaling struct {
	cluster *Cluster
	tag     string
	loaded  map[string]bool // prefixes of the keys that exist
	stale   bool            // the keys are of another group, or a request has changed them
}

// scalingRun is one request in one shape.
type scalingRun struct {
	data, request string
	shape         scalingShape
	changes       bool
	expected      *regexp.Regexp // allowed errors
}

// compare measures a request in both sizes, and prints the ratio.
func (s *scaling) compare(t *testing.T, r scalingRun) {
	t.Helper()
	if r.shape.multi {
		r.request = "MULTI ; " + r.request + " ; EXEC"
	}
	smallRequest, largeRequest := s.encode(r.request, r.shape, smallInput), s.encode(r.request, r.shape, largeInput)
	small, _ := s.measure(t, r, smallInput, smallRequest)
	large, refusal := s.measure(t, r, largeInput, largeRequest)
	var smallSum, largeSum time.Duration
	rounds := 0
	for large > maxGrowth*small && rounds < maxRounds && max(large, largeSum) < roundsBudget {
		const repeats = largeInput / smallInput
		for range repeats {
			took, _ := s.measure(t, r, smallInput, smallRequest)
			smallSum += took
		}
		took, _ := s.measure(t, r, largeInput, largeRequest)
		largeSum += took
		rounds++
		small, large = smallSum/time.Duration(repeats*rounds), largeSum/time.Duration(rounds)
	}
	fmt.Fprintf(t.Output(), "ratio %5.1f %8.1f ms %8.1f ms  %d more rounds  %-14s %.70s  %.60s\n",
		float64(large)/float64(small), small.Seconds()*1000, large.Seconds()*1000, rounds, r.shape.name, r.request, refusal)
	if large > maxGrowth*small {
		t.Errorf("CPU time grows more than %d times", maxGrowth)
	}
}

// measure returns the CPU time of a request of size n, and its first error.
func (s *scaling) measure(t *testing.T, r scalingRun, n int, request []byte) (time.Duration, string) {
	t.Helper()
	if s.stale {
		s.send(t, []byte("FLUSHALL\r\n"), nil)
		s.loaded = map[string]bool{}
	}
	if prefix := s.prefix(r.shape, n); !r.shape.missing && !s.loaded[prefix] {
		if r.shape.repeated && strings.Contains(r.data, "$k") {
			n = fewValues
		}
		s.send(t, encodeTemplate(r.data, n, s.variables(prefix, false, n)), nil)
		s.loaded[prefix] = true
	}
	s.stale = r.changes
	_, before := s.settledCPU(t)
	refusal := s.send(t, request, r.expected)
	after, _ := s.settledCPU(t)
	return after - before, refusal
}

// prefix starts the keys of a shape and size. It has the same length for both sizes.
func (s *scaling) prefix(shape scalingShape, n int) string {
	prefix := fmt.Sprintf("%d:", len(strconv.Itoa(n)))
	switch {
	case shape.missing:
		prefix += "m"
	case shape.repeated:
		prefix += "r"
	}
	if shape.tagged {
		prefix = s.tag + prefix
	}
	return prefix
}

func (s *scaling) encode(template string, shape scalingShape, n int) []byte {
	return encodeTemplate(template, n, s.variables(s.prefix(shape, n), shape.repeated, n))
}

// variables returns the function that replaces the variable in a word of a template.
func (s *scaling) variables(prefix string, repeated bool, n int) func(word string, i int) string {
	const stride, sixDigits = 7919, 100_000 // a prime, so that all elements occur
	return func(word string, i int) string {
		before, after, _ := strings.Cut(word, "$")
		if after == "" {
			return word
		}
		if repeated {
			i %= fewValues
		}
		var value string
		switch after[0] {
		case 'n':
			value = strconv.Itoa(n)
		case 'm':
			value = strconv.Itoa(n + 1)
		case 'i':
			value = strconv.Itoa(sixDigits + i)
		case 'e':
			value = strconv.Itoa(sixDigits + i*stride%n)
		case 'k':
			value = prefix + strconv.Itoa(sixDigits+i)
		case 'K', 'D':
			value = s.tag + prefix + after[:1]
		case 'S':
			value = fmt.Sprintf("%x", sha1.Sum([]byte("return #KEYS")))
		}
		return before + value + after[1:]
	}
}

func encodeTemplate(template string, n int, value func(word string, i int) string) (p []byte) {
	for _, args := range expand(template, n, value) {
		p = fmt.Appendf(p, "*%d\r\n", len(args))
		for _, arg := range args {
			p = append(strconv.AppendInt(append(p, '$'), int64(len(arg)), 10), "\r\n"...)
			p = append(append(p, arg...), "\r\n"...)
		}
	}
	return p
}

// send runs commands on a new connection, which it then resets. It returns the first error among the replies, and
// fails the test if expected does not match that.
func (s *scaling) send(t *testing.T, commands []byte, expected *regexp.Regexp) (refusal string) {
	t.Helper()
	w, err := dialLoadConn(s.cluster.Nodes[0].Addr(), replyTimeout)
	if err != nil {
		t.Fatal(err)
	}
	written := make(chan struct{})
	defer func() { w.close(); <-written }()
	_ = w.nc.SetDeadline(time.Now().Add(readyTimeout))
	go func() {
		defer close(written)
		// the reader sees a failure
		_, _ = w.nc.Write(slices.Concat([]byte("HELLO 3\r\n"), commands, []byte("RESET\r\n")))
	}()
	r := bufio.NewReaderSize(w.nc, 1<<20)
	for reply := []byte(nil); string(reply) != "+RESET\r\n"; {
		if reply, err = oracle.ReadReply(r, reply[:0]); err != nil {
			t.Fatal(err)
		}
		// also inside EXEC's reply
		if first := bytes.TrimPrefix(reply, []byte("*1\r\n")); first[0] == '-' && refusal == "" {
			refusal = strings.TrimSpace(string(first))
		}
	}
	if refusal != "" && (expected == nil || !expected.MatchString(refusal)) {
		t.Fatalf("unexpected reply: %.200s", refusal)
	}
	return refusal
}

// settledCPU waits until the nodes have finished their background work. It returns the CPU time of all of them at that
// moment, and at the end of the idle span that has shown it.
func (s *scaling) settledCPU(t *testing.T) (finished, latest time.Duration) {
	t.Helper()
	// The kernel accounts for a thread that never blocks only at its ticks, which may be 10 ms apart. In a shorter
	// span, a replica that is still applying the data can look idle.
	const span, idle = 11 * time.Millisecond, 500 * time.Microsecond
	for last, began := s.cpu(t), time.Now(); ; {
		<-time.After(span)
		now := s.cpu(t)
		if now-last < idle || time.Since(began) > replyTimeout {
			return last, now
		}
		last = now
	}
}

func (s *scaling) cpu(t *testing.T) (sum time.Duration) {
	t.Helper()
	for _, n := range s.cluster.Nodes {
		var ts unix.Timespec
		clock := int32(^n.PID()<<3 | 2) // what clock_getcpuclockid(3) returns
		if err := unix.ClockGettime(clock, &ts); err != nil {
			t.Fatal(err)
		}
		sum += time.Duration(ts.Nano())
	}
	return sum
}
