package slowlog

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func logWith(pairs map[string]string) *Log {
	l := New(func() int { return 3 })
	l.Apply(ReadSettings(func(name string) [][2]string {
		if value, ok := pairs[name]; ok {
			return [][2]string{{name, value}}
		}
		return nil
	}))
	return l
}

func TestThresholds(t *testing.T) {
	for _, tc := range []struct {
		slow, monitor string
		took          time.Duration
		want          bool
	}{
		{"10", "0", 9999, false},
		{"10", "0", 10000, true},
		{"0", "0", 0, true},
		{"-1", "0", time.Hour, false},
		{"9223372036854775807", "0", time.Hour, false},
		{"-1", "1", time.Millisecond, true},
	} {
		if got := logWith(map[string]string{"slowlog-log-slower-than": tc.slow, "latency-monitor-threshold": tc.monitor}).ReachesThreshold(tc.took); got != tc.want {
			t.Errorf("%+v: got %v", tc, got)
		}
	}
}

func TestNewestAreKept(t *testing.T) {
	l, by := logWith(map[string]string{"slowlog-max-len": "3"}), NewClient()
	by.Identify("a:1", "n")
	for i := range 10 {
		l.Add(Slow, nil, int64(i), by)
	}
	first := l.Before(Slow, Newest, 2)
	rest := l.Before(Slow, first[1].ID, 5)
	if l.Len(Slow) != 3 || first[0].Value != 9 || first[1].Value != 8 || len(rest) != 1 || rest[0].Value != 7 || rest[0].Addr != "a:1" {
		t.Errorf("%+v, then %+v", first, rest)
	}
	if l.Apply(Settings{MaxLen: [Kinds]int{Slow: 1}}); l.Len(Slow) != 1 || len(l.Before(Slow, Newest, -1)) != 0 {
		t.Errorf("%d entries are left", l.Len(Slow))
	}
}

func TestEntryWaitsForItsClient(t *testing.T) {
	l := logWith(nil)
	synctest.Test(t, func(t *testing.T) {
		late, never := NewClient(), NewClient()
		l.Add(Slow, nil, 0, never)
		l.Add(Slow, nil, 0, late)
		time.AfterFunc(nameTimeout/2, func() { late.Identify("a:1", "n") })
		began := time.Now()
		if list := l.Before(Slow, Newest, 2); list[0].Name != "n" || list[1].Addr != Unknown || time.Since(began) != nameTimeout {
			t.Errorf("%+v after %v", list, time.Since(began))
		}
	})
}

func TestTruncateArgs(t *testing.T) {
	for n, last := range map[int]string{1: "0", 32: "31", 33: "... (2 more arguments)"} {
		args := TruncateArgs(n, func(i int) []byte { return fmt.Append(nil, i) })
		if len(args) != min(n, 32) || string(args[len(args)-1]) != last {
			t.Errorf("%d arguments: %q", n, args)
		}
	}
	for n, rest := range map[int]string{128: "", 129: "... (1 more bytes)"} {
		if got := TruncateArgs(1, func(int) []byte { return []byte(strings.Repeat("a", n)) }); string(got[0]) != strings.Repeat("a", 128)+rest {
			t.Errorf("%d bytes: %q", n, got)
		}
	}
}

func TestEventsOfSeveralNodes(t *testing.T) {
	var v Events
	for second := range int64(MaxSamples + 10) {
		v.Add(EventCommand, Sample{second, 1000 - second})
	}
	v.Merge(Event{Name: EventCommand, Samples: []Sample{{5, 1}, {20, 2}, {21, 995}}})
	v.Merge(Event{Name: "empty"})
	list := v.List()
	if e := list[0]; len(list) != 1 || len(e.Samples) != MaxSamples || e.Worst != 1000 || fmt.Sprint(e.Samples[0], e.Samples[10:12]) != "{10 990} [{20 980} {21 995}]" {
		t.Errorf("%+v", list)
	}
	if len(v.Reset([]string{"other"})) != 0 || len(v.Reset(nil)) != 1 || len(v.List()) != 0 {
		t.Error("Reset does not go by the names")
	}
}

func TestReports(t *testing.T) {
	e := Event{Name: EventCommand, Samples: []Sample{{0, 100}, {170, 400}, {179, 200}}, Worst: 500}
	want := "command - high 400 ms, low 100 ms (all time high 500 ms)\n" + strings.Repeat("-", 80) + "\n #\n |\n |#\n#||\n\n311\nm0s\n s\n"
	if got := e.Graph(180); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	got := Doctor([]Event{e}, &Settings{SlowThreshold: Never, EventThreshold: 100 * time.Millisecond}, []string{"a:1"}, 180)
	for _, want := range []string{"1. command: 3 latency spikes", "233 ms on average", "slowlog-log-slower-than 100000", "did not respond: a:1"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is not in %s", want, got)
		}
	}
}
