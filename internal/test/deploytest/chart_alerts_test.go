package deploytest

import (
	"bytes"
	"errors"
	"os"
	"testing"
)

// A chart can read only files in its own directory. This test has no build tag, so that CI notices a stale copy.
func TestChartHasCurrentAlerts(t *testing.T) {
	const original, duplicate = "deploy/prometheus/alerts.yml", "deploy/helm/ringcache/files/alerts.yml"
	want, errOriginal := os.ReadFile("../../../" + original)
	got, errDuplicate := os.ReadFile("../../../" + duplicate)
	if err := errors.Join(errOriginal, errDuplicate); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Errorf("the chart's alerts are stale; run: cp %s %s", original, duplicate)
	}
}
