// Package persistence tests whole nodes, with the real control plane, on disks that fail and lose power. The nodes run
// in virtual time. The package must contain only tests.
package persistence

import (
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
