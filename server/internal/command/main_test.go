package command_test

import (
	"testing"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/admin"
)

var testTable = command.NewTable(admin.Rows())

// TestMain gives the internal tests the complete table. They cannot import admin, which imports this package.
func TestMain(m *testing.M) {
	command.UseTable(testTable)
	m.Run()
}
