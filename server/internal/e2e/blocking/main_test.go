// Package blocking tests blocking commands, such as BLPOP and XREAD, on one node and across nodes. The tests run whole
// nodes in this process through package nodetest. The package must contain only tests.
package blocking

import (
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.RunAndCheckLeaks(m) }
