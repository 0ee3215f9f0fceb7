package testenv

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"testing"
)

// Prometheus is a Prometheus server that runs for a test.
type Prometheus struct {
	url string
}

// StartPrometheus runs Prometheus on a free loopback port until the test ends. It does not wait for readiness.
func StartPrometheus(t testing.TB, configFile string) *Prometheus {
	t.Helper()
	path, addr := Tool(t, "prometheus"), net.JoinHostPort("127.0.0.1", strconv.Itoa(FreePort(t)))
	p, err := start(path, "--config.file", configFile, "--web.listen-address", addr, "--storage.tsdb.path", t.TempDir())
	if err != nil {
		t.Fatalf("prometheus: %v", err)
	}
	t.Cleanup(func() {
		if p.stop(); t.Failed() {
			t.Logf("log of prometheus:\n%s", p.output.String())
		}
	})
	return &Prometheus{url: "http://" + addr}
}

// Query runs an instant PromQL query and returns the value of each series.
func (p *Prometheus) Query(query string) ([]float64, error) {
	c := http.Client{Timeout: startTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := c.PostForm(p.url+"/api/v1/query", url.Values{"query": {query}})
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	var answer struct {
		Error string
		Data  struct {
			Result []struct{ Value [2]any } // the time, and the value as text
		}
	}
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil {
		return nil, fmt.Errorf("%s: %w", resp.Status, err)
	}
	if answer.Error != "" {
		return nil, errors.New(answer.Error)
	}
	values := make([]float64, len(answer.Data.Result))
	for i, series := range answer.Data.Result {
		if values[i], err = strconv.ParseFloat(fmt.Sprint(series.Value[1]), 64); err != nil {
			return nil, err
		}
	}
	return values, nil
}
