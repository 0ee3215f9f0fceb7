package clustertest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

// Some clients send a script once per connection, and then only its SHA1 digest. That must still work after the primary
// that ran the script has died.
func TestScriptOutlivesPrimary(t *testing.T) {
	parallel(t)
	c := Start(t, Options{Nodes: 3})
	c.WaitHealthy()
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
