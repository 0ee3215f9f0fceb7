package bloom_test

import (
	"testing"

	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/internal/command/bloom"
)

func TestMain(m *testing.M) {
	bloom.UseTable(all.NewTable(nil))
	m.Run()
}
