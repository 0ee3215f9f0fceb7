// Package blocking tests blocking commands, such as BLPOP and XREAD, on one node and across nodes. The tests run whole
// nodes in this process through package nodetest. The package must contain only tests.
package blocking

import (
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
