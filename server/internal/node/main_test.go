package node_test

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/ringcache/ringcache/internal/test/clustertest"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.RunAndCheckLeaks(m, goleak.Cleanup(clustertest.Exit)) }
