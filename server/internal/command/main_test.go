package command_test

import (
	"testing"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/command/all"
)

var testTable = all.NewTable(admin.Rows())

// TestMain gives the internal tests the complete table. They cannot import all and admin, which import this package.
func TestMain(m *testing.M) {
	command.UseTable(testTable)
	m.Run()
}
