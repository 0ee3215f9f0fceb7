package engine

import (
	"testing"
	"time"
)

func TestSpeculativeRunLogsNothing(t *testing.T) {
	s, err := Compile("redis.log(redis.LOG_WARNING, 'x')")
	if err != nil {
		t.Fatal(err)
	}
	for _, speculative := range []bool{true, false} {
		logged, r := false, Request{Proto: 2, Budget: time.Hour, Speculative: &speculative}
		New(Options{Log: func(int, string) { logged = true }}).Run(t.Context(), nil, s, &r)
		if logged == speculative || r.OverBudget != speculative {
			t.Errorf("speculative %v: logged %v, over budget %v", speculative, logged, r.OverBudget)
		}
	}
}
