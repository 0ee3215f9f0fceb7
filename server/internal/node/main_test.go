package node_test

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/ringcache/ringcache/internal/clustertest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m, goleak.Cleanup(clustertest.Exit)) }
