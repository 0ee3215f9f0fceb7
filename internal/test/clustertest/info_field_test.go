package clustertest

import (
	"context"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

// infoInt returns an integer field of INFO.
func infoInt(t *testing.T, c *redis.Client, name string) int64 {
	t.Helper()
	for _, line := range strings.Split(c.Info(context.Background(), "everything").Val(), "\r\n") {
		if value, ok := strings.CutPrefix(line, name+":"); ok {
			n, err := strconv.ParseInt(value, 10, 64)
			if err != nil {
				t.Fatal(err)
			}
			return n
		}
	}
	t.Fatalf("INFO has no %s", name)
	return 0
}
