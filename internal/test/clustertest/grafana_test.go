//go:build linux

package clustertest

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// promtool evaluates the queries of Grafana's health panels on the metrics of clusters with and without a quorum.
func TestGrafanaHealthPanels(t *testing.T) {
	parallel(t)
	type object = map[string]any
	type node struct{ scraped, serving, up, down, unknown int }
	quorate := func(up, down int) node { return node{scraped: 1, serving: 1, up: up, down: down} }
	isolated := func(others int) node { return node{scraped: 1, up: 1, unknown: others} }
	dead, joining := node{}, node{scraped: 1}
	var tests []object
	for name, test := range map[string]struct {
		nodes          []node
		down, unserved int
	}{
		"healthy":             {[]node{quorate(3, 0), quorate(3, 0), quorate(3, 0)}, 0, 0},
		"only a scrape fails": {[]node{quorate(3, 0), quorate(3, 0), dead}, 0, 0},
		"one of three":        {[]node{quorate(2, 1), quorate(2, 1), dead}, 1, 0},
		"one is partitioned":  {[]node{quorate(2, 1), quorate(2, 1), isolated(2)}, 1, 0},
		"two of three":        {[]node{isolated(2), dead, dead}, 2, 16384},
		"a non-member waits":  {[]node{isolated(2), dead, dead, joining}, 2, 16384},
		"three of five":       {[]node{isolated(4), isolated(4), dead, dead, dead}, 3, 16384},
		"all":                 {[]node{dead, dead, dead}, 3, 16384},
	} {
		var series, checks []object
		want := map[string]int{"Nodes down": test.down, "Unserved slots": test.unserved}
		for i, n := range test.nodes {
			add := func(metric, label string, value int) {
				series = append(series, object{
					"series": fmt.Sprintf(`%s{job="ringcache",instance="%d",%s}`, metric, i, label), "values": fmt.Sprint(value, "x4"),
				})
			}
			want["Nodes serving"] += n.serving
			if add("up", "", n.scraped); n == dead {
				continue
			}
			add("ringcache_node_serving", "", n.serving)
			add("ringcache_cluster_slots_unserved", "", 16384*(1-n.serving))
			add("ringcache_cluster_nodes", `state="up"`, n.up)
			add("ringcache_cluster_nodes", `state="down"`, n.down)
			add("ringcache_cluster_nodes", `state="unknown"`, n.unknown)
			add("ringcache_errors_total", `code="ERR"`, 0)
			want["Errors"], want["Errors/s"] = 0, 0
		}
		for title, value := range want {
			checks = append(checks, object{"expr": panelQueries(t, title)[0], "eval_time": "1m", "exp_samples": []object{{"labels": "{}", "value": value}}})
		}
		tests = append(tests, object{"name": name, "interval": "15s", "input_series": series, "promql_expr_test": checks})
	}
	text, err := json.Marshal(object{"tests": tests}) // JSON is valid YAML
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "panels.yml")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	tool(t, "", "promtool", "test", "rules", path)
}
