package clustertest

import (
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"
)

// A node fetches a script that another node has run, regardless of earlier failed lookups.
func TestSearchForScripts(t *testing.T) {
	parallel(t)
	c := Start(t, Options{Nodes: 3})
	ctx, client, other := t.Context(), c.Nodes[0].Client(), c.Nodes[1].Client()
	t.Run("after a failed lookup", func(t *testing.T) {
		for i := range 20 { // the lookup happens in the session or on the primary, depending on the key
			keys := []string{fmt.Sprint("k", i)}
			first, second := redis.NewScript(fmt.Sprint("return 1 --", i)), redis.NewScript(fmt.Sprint("return 2 --", i))
			if err := second.EvalSha(ctx, client, keys).Err(); !redis.HasErrorPrefix(err, "NOSCRIPT") {
				t.Fatalf("got %v, want NOSCRIPT", err)
			}
			first.Eval(ctx, other, nil)
			second.Eval(ctx, other, nil)
			pipe := client.TxPipeline()
			first.EvalSha(ctx, pipe, keys)
			second.EvalSha(ctx, pipe, keys)
			if _, err := pipe.Exec(ctx); err != nil {
				t.Fatal(err)
			}
		}
	})
	t.Run("after many searches", func(t *testing.T) {
		for i := range 1100 {
			client.EvalSha(ctx, fmt.Sprintf("%040d", i), nil)
		}
		s := redis.NewScript("return 3")
		s.Eval(ctx, other, nil)
		if err := s.EvalSha(ctx, client, nil).Err(); err != nil {
			t.Error(err)
		}
	})
}
