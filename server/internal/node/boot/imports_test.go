package boot

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/importlease"
	"github.com/ringcache/ringcache/internal/keyfilter"
)

func TestImportScope(t *testing.T) {
	slow := "*" + strings.Repeat("a", 800) + "b"
	protects := importScope(importlease.Table{
		{Scope: keyfilter.Filter{Databases: []int{1}}.Encode()},
		{Scope: keyfilter.Filter{Databases: []int{0}, Match: []string{"i*", slow}, Exclude: []string{"*tmp"}}.Encode()},
	})
	long := strings.Repeat("a", 30_000) // takes 0.1 s to rule out
	for _, tc := range []struct {
		db   int
		key  string
		want bool
	}{
		{1, "other", true},
		{0, "imported", true},
		{0, importlease.KeyPrefix + "checkpoint", true},
		{0, long, true},
		{0, "other", false},
		{0, "imported:tmp", false},
		{2, long, false},
	} {
		if got := protects(tc.db, []byte(tc.key)); got != tc.want {
			t.Errorf("key %.20q of database %d: got %v", tc.key, tc.db, got)
		}
	}
}
