package metrics

import (
	"os"
	"strings"
	"testing"
)

func TestEveryProblemHasAnAlert(t *testing.T) {
	rules, err := os.ReadFile("../../../../deploy/prometheus/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range problemKinds {
		if series := prefix + `cluster_problems{kind="` + kind + `"}`; !strings.Contains(string(rules), series) {
			t.Errorf("no alert uses %s", series)
		}
	}
}
