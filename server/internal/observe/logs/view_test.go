package logs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestQueries(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		c.want(c.view(0, Query{}).Lines, "")
		var times []int64
		for i, level := range []slog.Level{slog.LevelInfo, slog.LevelWarn, slog.LevelDebug, slog.LevelError, slog.LevelInfo, slog.LevelWarn} {
			times = append(times, time.Now().UnixMilli())
			c.nodes[i%3].log.Log(t.Context(), level, fmt.Sprint(i))
			advance(time.Second)
		}
		for q, want := range map[Query]string{
			{}: "0 1 2 3 4 5", {Level: "info"}: "0 1 3 4 5", {Level: "warn"}: "1 3 5", {Level: "error"}: "3",
			{Limit: 1}: "5", {Limit: 2, After: Start}: "0 1", {Limit: 1 << 40}: "0 1 2 3 4 5", {SinceMS: times[4]}: "4 5",
			{Node: "host:7001"}: "1 4", {Node: "7002"}: "2 5", {Node: "aaa"}: "0 3", {Node: "7000", Level: "warn", Limit: 1}: "3",
		} {
			for at := range 3 {
				if got := render(c.view(at, q).Lines); got != want {
					t.Errorf("%+v at node %d: %q, want %q", q, at, got, want)
				}
			}
		}
		c.want(c.view(1, Query{After: c.view(0, Query{Limit: 1}).Cursor}).Lines, "")
		for _, query := range []string{`{"level":"loud"}`, `{"limit":-1}`, `{"since_ms":-1}`, `{"after":"?"}`, `{"after":"AAAA"}`, `{"node":"700"}`, `[]`} {
			if _, err := c.nodes[0].registry.View(t.Context(), viewName, []byte(query)); !errors.Is(err, rpc.ErrQuery) {
				t.Errorf("%s: %v", query, err)
			}
		}
	})
}

// Nodes randomly log, flood, hang and restart while a reader switches between them. The reader sees no duplicates and
// gets the exact number of lost lines.
func TestFollow(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	seed := testenv.Seed(t)
	for _, minLevel := range []level{levelDebug, levelWarn} {
		inCluster(t, 4, func(t *testing.T, c *cluster) {
			random := rand.New(rand.NewPCG(seed, uint64(minLevel)))
			q := Query{After: Start, Level: levelNames[minLevel]}
			runs, logged, seen := make([]int, 4), map[string]int{}, map[string]int{}
			for range testenv.ShortUnderRace(150, 40) {
				i, count := 1+random.IntN(3), random.IntN(4)
				switch n, dice := c.nodes[i], random.IntN(20); {
				case dice == 0:
					c.set(i, dead)
					c.start(i)
					runs[i]++
				case dice == 1 && n.state == up:
					c.set(i, hung)
				case dice == 2:
					count = 600
				case dice > 14:
					c.set(i, up)
				}
				run := fmt.Sprint(i, "/", runs[i])
				for range count {
					at := []slog.Level{slog.LevelInfo, slog.LevelWarn}[random.IntN(2)]
					if levelOf(at) >= minLevel {
						logged[run]++
					}
					c.nodes[i].log.Log(t.Context(), at, run, "n", logged[run])
				}
				advance(time.Duration(random.IntN(20)) * time.Millisecond)
				q.Limit = 1 + random.IntN(400)
				var lines []Line
				lines, q.After = c.all(q)
				for _, l := range lines {
					if seen[l.Message] += 1 + int(l.Lost); l.Attrs[0][1] != fmt.Sprint(seen[l.Message]) {
						t.Fatalf("seed %d: %+v is counted as line %d", seed, l, seen[l.Message])
					}
				}
				if c.nodes[i].state == up && seen[run] != logged[run] {
					t.Fatalf("seed %d: run %s has %d lines, and the reader has come to %d", seed, run, logged[run], seen[run])
				}
			}
		})
	}
}

// Lines that JSON expands sixfold are paged completely and in time order.
func TestLongLinesInParts(t *testing.T) {
	testenv.SkipUnderRace(t, "shorter tests run the same goroutines")
	inCluster(t, 2, func(t *testing.T, c *cluster) {
		const count = 400
		for i := range count {
			text := strings.Repeat("<", i%2*maxText)
			c.nodes[i%2].log.Info(text, "n", i, "more", text)
			advance(time.Millisecond)
		}
		lines, _ := c.all(Query{After: Start, Limit: maxLimit})
		newest := c.view(0, Query{Limit: maxLimit})
		if len(lines) != count || !newest.More || len(newest.Missing) > 0 {
			t.Fatalf("%d lines; the newest %d, missing %v", len(lines), len(newest.Lines), newest.Missing)
		}
		for _, part := range [][]Line{lines, newest.Lines} {
			for i, l := range part {
				if want := fmt.Sprint(count - len(part) + i); l.Attrs[0][1] != want {
					t.Fatalf("line %s stands in the place of %s", l.Attrs[0][1], want)
				}
			}
		}
	})
}

// When the clock is set back, a run's lines keep their order and a reader misses none.
func TestClockGoesBack(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, c *cluster) {
		for i, ago := range []time.Duration{0, time.Hour, time.Minute} {
			c.nodes[0].log.Handler().Handle(t.Context(), slog.NewRecord(time.Now().Add(-ago), slog.LevelWarn, fmt.Sprint(i), 0))
		}
		advance(time.Second)
		lines, _ := c.all(Query{After: Start, Limit: 1})
		c.want(lines, "0 1 2")
	})
}

// If a backup has a warning logged after the source replied, the lines before it do not count as lost.
func TestBackupRepliesLater(t *testing.T) {
	from := source{Run: 1, Addr: "host:7000"}
	early := runLines{source: from, Own: true, End: position{1, 1}, Lines: []replyLine{{line: line{Pos: position{1, 1}, Time: 1, Message: "early"}}}}
	late := runLines{source: from, End: position{3, 3, 1}, Lines: []replyLine{{line{Pos: position{3, 3, 1}, Time: 3, Level: levelWarn, Message: "late"}, 2}}}
	all := []rpc.Result[readReply]{{Value: readReply{Runs: []runLines{early}}}, {Value: readReply{Runs: []runLines{late}}}}
	for range 2 {
		v := merge(&readRequest{Limit: 10}, all)
		if want := (cursor{1: early.End}).String(); render(v.Lines) != "early" || v.Cursor != want {
			t.Errorf("%+v", v)
		}
		slices.Reverse(all)
	}
}

// A trimmed cursor fits into a query and keeps the runs that nodes still report.
func TestLongestCursor(t *testing.T) {
	c := cursor{}
	for run := range uint64(2 * maxCursorRuns) {
		c[run] = position{1 << 40, 1 << 40, 1 << 40, 1 << 40}
	}
	c.trim(map[uint64]*mergedRun{7: {}})
	back, err := parseCursor(c.String())
	if err != nil || len(back) != maxCursorRuns || back[7] != c[7] || c[7].number() == 0 || len(c.String()) > rpc.MaxQuery-1000 {
		t.Errorf("%d runs in %d bytes: %v", len(back), len(c.String()), err)
	}
}

// FuzzInputs uses the input as a backupRequest, a readRequest and a Query. The output must always be escaped.
func FuzzInputs(f *testing.F) {
	f.Add([]byte(`{"from":{"run":1,"addr":"\u001b[2J"},"lines":[null,{"n":[9,9,9,9],"t":5,"l":200,"m":"\u001b","a":[["\n","\u202e"]]}]}`))
	f.Add([]byte(`{"after":{"1":[1,2,3,4]},"level":9,"limit":-1,"bytes":-1,"newest":true}`))
	f.Add([]byte(`{"after":"` + cursor{1: {1, 1, 1, 1}}.String() + `","level":"warn","node":"7000","limit":1,"since_ms":1}`))
	f.Fuzz(func(t *testing.T, input []byte) {
		c, ctx := newCluster(t, 1), context.Background()
		n := c.nodes[0]
		n.log.Warn(string(input), string(input), input)
		n.registry.Answer(ctx, "", &rpc.TopicRequest{Topic: topicKeep, Body: input})
		n.registry.Answer(ctx, "", &rpc.TopicRequest{Topic: topicRead, Body: input})
		if _, err := n.registry.View(ctx, viewName, input); err != nil && !errors.Is(err, rpc.ErrQuery) {
			t.Error(err)
		}
		v, err := n.service.view(ctx, Query{})
		if err != nil || len(v.Lines) == 0 {
			t.Fatal(v, err)
		}
		for _, l := range v.Lines {
			if text := fmt.Sprint(l.Node, l.Message, l.Attrs); escape(text, 2*maxText) != text {
				t.Errorf("%q", text)
			}
		}
	})
}
