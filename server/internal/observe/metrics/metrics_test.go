package metrics

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

func idle(table *command.Table) *Snapshot {
	s := &Snapshot{Cluster: new(client.Status)}
	s.PerCommand, s.Latency = make([]stats.CommandCount, table.Len()), make([]stats.Latencies, table.Len())
	return s
}

func scrape(t testing.TB, h http.Handler) string {
	t.Helper()
	w := httptest.NewRecorder()
	if h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil)); w.Code != http.StatusOK {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	return w.Body.String()
}

func TestValues(t *testing.T) {
	table := all.NewTable(admin.Rows())
	s, get := idle(table), table.LookupName("get").Index()
	s.PerCommand[get] = stats.CommandCount{Calls: 15, Nanos: 3e9}
	s.Latency[get] = stats.Latencies{0: 1, 7: 2, 8: 4, stats.LatencyBuckets - 1: 8}
	s.Replication = stats.ReplicationStats{Offset: 100, Replicas: []stats.ReplicaStats{{Host: "::1", Port: 7001, Offset: 60, State: stats.ReplicaSyncing}}}
	s.Rebalance = stats.RebalanceStatus{State: "running", Slots: 9, SlotsDone: 4}
	s.Databases[3].Keys, s.Evicted, s.OverLimitMilli = 5, 6, 1500
	s.Cluster.Nodes = []client.NodeStatus{{State: client.StateDown}, {}}
	s.Forecast = &store.Forecast{Status: store.ForecastReady, Reads: 8, Misses: [4]float64{6, 4, 2, 1}}
	text := scrape(t, Handler(table, func() *Snapshot { return s }))
	for _, want := range []string{
		`command_duration_seconds_bucket{command="get",le="1e-06"} 1`, `command_duration_seconds_bucket{command="get",le="6.4e-05"} 1`,
		`command_duration_seconds_bucket{command="get",le="0.000256"} 7`, `command_duration_seconds_bucket{command="get",le="16.777216"} 7`,
		`command_duration_seconds_bucket{command="get",le="+Inf"} 15`, `command_duration_seconds_sum{command="get"} 3`,
		`replication_lag_bytes{replica="[::1]:7001"} 40`, `replication_copying{replica="[::1]:7001"} 1`,
		`rebalance_running 1`, `rebalance_planned_slots 9`, `rebalance_moved_slots 4`,
		`keys{db="0"} 0`, `keys{db="3"} 5`, `keys_evicted_total 6`, `memory_over_limit_seconds_total 1.5`,
		`forecast_status_info{status="ready"} 1`, `forecast_hit_ratio{memory_factor="0.5"} 0.25`, `forecast_hit_ratio{memory_factor="2"} 0.75`,
		`forecast_reads_per_second{memory_factor="2"} 8`,
		`cluster_nodes{state="down"} 1`, `cluster_nodes{state="unknown"} 1`, `errors_total{code="OOM"} 0`,
	} {
		if !strings.Contains(text, "\nringcache_"+want+"\n") {
			t.Errorf("no line %s", want)
		}
	}
	if strings.Contains(text, `command="set"`) || strings.Contains(text, `db="1"`) {
		t.Error("there are series for what is not used")
	}
}

// The set of series does not depend on the error prefixes that scripts use.
func FuzzErrorWords(f *testing.F) {
	for _, word := range []string{"", "other", "OOM", "user:17", "\xff\xfe", "a\"} 1\nb"} {
		f.Add(word)
	}
	table := all.NewTable(admin.Rows())
	s := idle(table)
	h := Handler(table, func() *Snapshot { return s })
	want := strings.Count(scrape(f, h), "\nringcache_")
	f.Fuzz(func(t *testing.T, word string) {
		s.PerError = []stats.ErrorCount{{Prefix: word, Count: 77}}
		text := scrape(t, h)
		if got := strings.Count(text, "\nringcache_"); got != want {
			t.Errorf("%d series, want %d", got, want)
		}
		if !strings.Contains(text, `{code="other"} 77`) && !strings.Contains(text, `{code="`+word+`"} 77`) {
			t.Error("the errors are not counted")
		}
	})
}

// busiest returns the handler of a node that has run every command.
func busiest(table *command.Table) http.Handler {
	s := idle(table)
	for i := range table.Len() {
		s.PerCommand[i], s.Latency[i][1] = stats.CommandCount{Calls: 12345678, Nanos: 1234}, 12345678
	}
	return Handler(table, func() *Snapshot { return s })
}

// Prometheus's parser accepts the series of all commands, even from concurrent scrapes.
func TestAllCommands(t *testing.T) {
	table := all.NewTable(admin.Rows())
	h := busiest(table)
	var scrapes sync.WaitGroup
	for range maxScrapes {
		scrapes.Go(func() {
			parser := expfmt.NewTextParser(model.LegacyValidation)
			families, err := parser.TextToMetricFamilies(strings.NewReader(scrape(t, h)))
			for _, name := range []string{"commands_total", "command_duration_seconds"} {
				if got := len(families[prefix+name].GetMetric()); err != nil || got != table.Len() {
					t.Errorf("%s: %d of %d commands, error %v", name, got, table.Len(), err)
				}
			}
		})
	}
	scrapes.Wait()
}

func TestTooManyScrapes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, hang := all.NewTable(admin.Rows()), make(chan struct{})
		h := Handler(table, func() *Snapshot { <-hang; return idle(table) })
		var scrapes sync.WaitGroup
		for range maxScrapes {
			scrapes.Go(func() { scrape(t, h) })
		}
		synctest.Wait()
		w := httptest.NewRecorder()
		if h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil)); w.Code != http.StatusServiceUnavailable {
			t.Errorf("status %d", w.Code)
		}
		close(hang)
		scrapes.Wait()
		scrape(t, h)
	})
}

func BenchmarkScrape(b *testing.B) {
	table := all.NewTable(admin.Rows())
	h := busiest(table)
	b.ReportAllocs()
	for b.Loop() {
		scrape(b, h)
	}
	b.ReportMetric(float64(table.Len()), "commands")
}
