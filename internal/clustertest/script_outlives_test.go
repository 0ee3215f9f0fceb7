package clustertest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

// TestScriptOutlivesOwner: some clients send a script once on each connection, and only its sum from then on. That must work when the node that has run it is gone.
func TestScriptOutlivesOwner(t *testing.T) {
	plainly(t)
	inCheck(t)
	beside(t)
	c := Start(t, Options{Nodes: 3})
	c.WaitWhole()
	ctx, client := t.Context(), c.Nodes[0].Client()
	var scripts []*redis.Script
	for i := range 80 {
		s := redis.NewScript(fmt.Sprint("return 1 --", i, strings.Repeat("x", i%2*5000)))
		keys := []string{fmt.Sprint("a", i), fmt.Sprint("b", i)}[:1+i/2%2]
		pipe := client.Pipeline()
		if i/4%2 == 0 {
			pipe = client.TxPipeline()
		}
		s.Eval(ctx, pipe, keys)
		if _, err := pipe.Exec(ctx); err != nil {
			t.Fatal(err)
		}
		scripts = append(scripts, s)
	}
	c.Nodes[2].Kill()
	for i, s := range scripts {
		if err := s.EvalSha(ctx, client, []string{fmt.Sprint("a", i)}).Err(); err != nil {
			t.Errorf("script %d: %v", i, err)
		}
	}
}
