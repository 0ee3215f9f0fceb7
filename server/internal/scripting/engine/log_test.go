package engine

import (
	"slices"
	"testing"
	"time"
)

// TestRunOverBudgetLogsNothing checks that an aborted run logs nothing, since its restart would duplicate the lines.
func TestRunOverBudgetLogsNothing(t *testing.T) {
	var lines []string
	e := New(Options{States: 1, Log: func(_ int, text string) { lines = append(lines, text) }})
	for _, c := range []struct {
		source string
		budget time.Duration
		want   []string
	}{
		{`redis.log(3, "a") while true do end`, time.Millisecond, nil},
		{`while true do redis.log(3, "a") end`, time.Hour, nil},
		{`redis.log(3, "a") redis.log(0, "b")`, time.Hour, []string{"a", "b"}},
		{`redis.log(3, "a") error("b")`, time.Hour, []string{"a"}},
		{`redis.log(3, "a")`, 0, []string{"a"}},
	} {
		s, err := Compile(c.source)
		if err != nil {
			t.Fatal(err)
		}
		lines = nil
		r := &Request{Proto: 2, Budget: c.budget}
		if e.Run(t.Context(), nil, s, r); !slices.Equal(lines, c.want) || r.OverBudget != (c.want == nil) {
			t.Errorf("%s: the log has %q, and Over is %v", c.source, lines, r.OverBudget)
		}
	}
}
