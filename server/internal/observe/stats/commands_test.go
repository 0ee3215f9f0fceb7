package stats

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/resp"
)

func TestCommandStats(t *testing.T) {
	g := NewStatsGroup(testTable)
	get := testTable.LookupName("ping")
	one, two := g.NewLoop(), g.NewLoop()
	for range 200 {
		one.Begin(get)
		one.End(get, []byte("+PONG\r\n"))
		one.AddLatency(get, 3000)
	}
	if n := g.Totals()[get.Index()]; n.Calls != 0 {
		t.Errorf("before Publish: %+v", n)
	}
	one.Publish()
	two.Begin(get)
	two.End(get, []byte("-WRONGTYPE no\r\n"))
	two.Reject(get, []byte("-ERR wrong number\r\n"))
	two.Reject(nil, []byte("-ERR unknown command\r\n"))
	two.Publish()
	n := g.Totals()[get.Index()]
	if n.Calls != 201 || n.Failed != 1 || n.Rejected != 1 || n.Micros() != 200*3 {
		t.Errorf("the sum of two loops: %+v, %v us", n, n.Micros())
	}
	if got := fmt.Sprint(g.Errors.Counts(), g.Errors.Total()); got != "[{ERR 2} {WRONGTYPE 1}] 3" {
		t.Errorf("errors: %s", got)
	}

	g.Reset()
	if n := g.Totals()[get.Index()]; n != (CommandCount{}) || g.Errors.Total() != 0 {
		t.Errorf("after Reset: %+v", n)
	}
	one.Begin(get)
	one.Publish()
	if n := g.Totals()[get.Index()]; n.Calls != 1 {
		t.Errorf("one call after Reset: %+v", n)
	}
}

// A write that fails with OOM or NOREPLICAS counts as rejected, not as executed.
func TestRefusedWritesAreRejected(t *testing.T) {
	g := NewStatsGroup(testTable)
	set, loop := testTable.LookupName("set"), g.NewLoop()
	for _, text := range []string{resp.ErrOOM, resp.ErrNoReplicas, "ERR syntax error"} {
		if loop.Begin(set); loop.End(set, []byte("-"+text+"\r\n")) {
			loop.AddLatency(set, 1000)
		}
	}
	loop.Publish()
	if n := g.Totals()[set.Index()]; n.Calls != 1 || n.Rejected != 2 || n.Failed != 1 || n.Nanos != 1000 || g.Errors.Total() != 3 {
		t.Errorf("%+v, %d errors", n, g.Errors.Total())
	}
}

// An expensive first call must not distort the time reported for later calls.
func TestCommandStatsFirstCall(t *testing.T) {
	const calls, first, later = 1000, 400_000, 1000 // nanoseconds
	row := testTable.LookupName("ping")
	g := NewStatsGroup(testTable)
	s := g.NewLoop()
	for i := range calls {
		took := time.Duration(later)
		if i == 0 {
			took = first
		}
		s.Begin(row)
		s.AddLatency(row, took)
	}
	s.Publish()
	sum := g.Totals()[row.Index()]
	if got, want := sum.Micros(), float64(first+(calls-1)*later)/1e3; got < want*0.95 || got > want*1.05 {
		t.Errorf("%d calls took %.0f us, counted %.0f", calls, want, got)
	}
	if got := g.Histograms()[row.Index()].Percentile(99); got != later {
		t.Errorf("nearly all calls take %d ns, counted %d", later, got)
	}
}

// No count is lost while other goroutines read and reset the group.
func TestConcurrentCommandStats(t *testing.T) {
	g := NewStatsGroup(testTable)
	ping := testTable.LookupName("ping")
	stop := make(chan struct{})
	var readers, loops sync.WaitGroup
	readers.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
				g.Totals()
				g.Histograms()
				g.Reset()
				g.Errors.Counts()
			}
		}
	})
	const each = 20000
	for range 4 {
		s := g.NewLoop()
		loops.Go(func() {
			for i := range each {
				s.Begin(ping)
				s.End(ping, []byte("-ERR no\r\n"))
				s.AddLatency(ping, time.Duration(i))
				if i%16 == 0 {
					s.Publish()
				}
			}
			s.Publish()
		})
	}
	loops.Wait()
	close(stop)
	readers.Wait()
	g.mu.base = nil
	if n := g.Totals()[ping.Index()]; n.Calls != 4*each || n.Failed != 4*each {
		t.Errorf("counted %+v, want %d", n, 4*each)
	}
}

func TestErrorStatsAreBounded(t *testing.T) {
	var e ErrorStats
	for i := range 1000 {
		e.Record(fmt.Appendf(nil, "-E%d text\r\n", i))
	}
	e.Record([]byte("-" + strings.Repeat("X", 100) + "\r\n"))
	e.Record([]byte("- space\r\n"))
	e.Record([]byte("+OK\r\n"))
	e.Record(nil)
	var over uint64
	for _, c := range e.Counts() {
		if c.Prefix == errorOverflow {
			over = c.Count
		}
	}
	if n := len(e.Counts()); n != maxErrorKinds+1 || over != 1000-maxErrorKinds+2 || e.Total() != 1002 {
		t.Errorf("%d kinds, %d over, %d in all", n, over, e.Total())
	}
}

func TestCommandStatsAllocateNothing(t *testing.T) {
	s := NewStatsGroup(testTable).NewLoop()
	get := testTable.LookupName("get")
	if n := testing.AllocsPerRun(100, func() {
		s.Begin(get)
		s.End(get, []byte("-ERR no\r\n"))
		s.RecordDuration(get, nil, time.Millisecond)
		s.Publish()
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkCommandStats(b *testing.B) {
	s := NewStatsGroup(testTable).NewLoop()
	get := testTable.LookupName("get")
	reply := []byte("$-1\r\n")
	b.Run("call", func(b *testing.B) {
		for b.Loop() {
			s.Begin(get)
			s.End(get, reply)
		}
	})
	b.Run("batch of 16", func(b *testing.B) {
		for b.Loop() {
			for range 16 {
				s.Begin(get)
				s.End(get, reply)
			}
			s.Publish()
		}
	})
}

var testTable = all.NewTable(nil)
