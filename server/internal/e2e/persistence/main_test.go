// Package persistence tests whole nodes, with the real control plane, on disks that fail, and through power cuts. The
// nodes run in virtual time, through package boottest. The package must contain only tests.
package persistence

import (
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.RunAndCheckLeaks(m) }
