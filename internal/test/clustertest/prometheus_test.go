//go:build linux

package clustertest

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	sampleConfig = "../../../deploy/prometheus/prometheus.yml"
	alertRules   = "../../../deploy/prometheus/alerts.yml"
	alertTests   = "../../../deploy/prometheus/alerts_test.yml"
	dashboard    = "../../../deploy/grafana/ringcache.json"
)

func textOf(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestAlertRules(t *testing.T) {
	testenv.CheckOnly(t, "promtool takes seconds")
	parallel(t)
	textOf(t, sampleConfig) // so that go test knows that the result depends on it
	tool(t, "", "promtool", "check", "config", "--lint-fatal", sampleConfig)
	tool(t, "", "promtool", "test", "rules", alertTests)
	tests := textOf(t, alertTests)
	for _, alert := range regexp.MustCompile(`- alert: (\w+)`).FindAllStringSubmatch(textOf(t, alertRules), -1) {
		if !strings.Contains(tests, "alertname: "+alert[1]+"\n") {
			t.Errorf("%s has no test", alert[1])
		}
	}
}

// scrapeCluster starts a Prometheus with the sample configuration, changed for these nodes and their password.
func scrapeCluster(t *testing.T, c *Cluster, password string) *testenv.Prometheus {
	t.Helper()
	dir := t.TempDir()
	changes := []string{
		"15s", "500ms", "# basic_auth", "basic_auth",
		"#   username: monitor", "  username: default", "#   password_file: /etc/prometheus/", "  password_file: ",
	}
	for i, n := range c.Nodes {
		changes = append(changes, "127.0.0.1:"+strconv.Itoa(8000+i), n.HTTPAddr())
	}
	for name, text := range map[string]string{
		"prometheus.yml": strings.NewReplacer(changes...).Replace(textOf(t, sampleConfig)), "alerts.yml": textOf(t, alertRules), "ringcache-password": password + "\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return testenv.StartPrometheus(t, filepath.Join(dir, "prometheus.yml"))
}

// panelQueries returns the queries of the Grafana dashboard, with variables expanded. If titles are given, it selects
// those panels.
func panelQueries(t *testing.T, titles ...string) (queries []string) {
	t.Helper()
	var board struct {
		Panels []struct {
			Type, Title, Description string
			Targets                  []struct{ Expr string }
		}
	}
	if err := json.Unmarshal([]byte(textOf(t, dashboard)), &board); err != nil {
		t.Fatal(err)
	}
	variables := strings.NewReplacer("$job", "ringcache", "$instance", ".*", "$__rate_interval", "1m")
	for _, panel := range board.Panels {
		if len(titles) > 0 && !slices.Contains(titles, panel.Title) {
			continue
		}
		if (len(panel.Targets) == 0 || panel.Description == "") && panel.Type != "row" {
			t.Errorf("the panel %q lacks a query or a description", panel.Title)
		}
		for _, target := range panel.Targets {
			queries = append(queries, variables.Replace(target.Expr))
		}
	}
	if len(queries) == 0 {
		t.Fatal("the dashboard has no queries", titles)
	}
	return queries
}

// A real Prometheus scrapes three password-protected nodes. Every Grafana query and alert metric has data, and killing
// a node raises alerts.
func TestPrometheus(t *testing.T) {
	parallel(t)
	testenv.Tool(t, "prometheus")
	const password = "a sécret: with blanks"
	c := Start(t, Options{HTTP: true, TLS: testenv.NewCerts(t), Args: []string{"--requirepass", password, "--maxmemory", "100mb", "--node-timeout", FailoverTimeout}})
	prometheus := scrapeCluster(t, c, password)
	cl := c.Nodes[0].Client(func(o *redis.Options) { o.Password = password })
	const keys = 30
	await := func(query string, fits func(values []float64) bool) {
		t.Helper()
		var values []float64
		var err error
		if !poll(readyTimeout, func() bool {
			values, err = prometheus.Query(query)
			if err == nil && fits(values) {
				return true
			}
			cl.Pipelined(t.Context(), func(p redis.Pipeliner) error { // rate() needs traffic
				for i := range keys {
					key := strconv.Itoa(i)
					p.Set(t.Context(), key, i, 0)
					p.Get(t.Context(), key)
					p.LLen(t.Context(), key)
				}
				return nil
			})
			return false
		}) {
			t.Fatalf("%s: got %v, error %v", query, values, err)
		}
	}
	are := func(want ...float64) func([]float64) bool {
		return func(values []float64) bool { return slices.Equal(values, want) }
	}
	numbers := func(values []float64) bool { return len(values) > 0 && !slices.ContainsFunc(values, math.IsNaN) }

	await("up", are(1, 1, 1))
	await("sum(ringcache_keys)", are(keys))
	await("sum(ringcache_node_leader)", are(1))
	await("sum by (role) (ringcache_node_slots)", are(16384, 16384))
	queries := panelQueries(t)
	for _, query := range queries {
		await(query, numbers)
	}
	for _, name := range regexp.MustCompile(`\b(ringcache|process)_\w+`).FindAllString(textOf(t, alertRules), -1) {
		await(name, numbers)
	}
	t.Logf("%d queries of the dashboard find series", len(queries))

	c.Nodes[2].Kill()
	for _, alert := range []string{"RingcacheNodeUnreachable", "RingcacheNodeDown"} {
		await(fmt.Sprintf("ALERTS{alertname=%q}", alert), are(1))
	}
	nodesDown := panelQueries(t, "Nodes down")[0]
	await(nodesDown, are(1))

	cl.Close() // without a quorum, requests would block
	c.Nodes[1].Kill()
	await(nodesDown, are(2))
}
