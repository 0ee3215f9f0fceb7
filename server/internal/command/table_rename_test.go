package command

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

func TestRenameCommands(t *testing.T) {
	table := newTable(slices.Concat(rowsOf(store.TypeString), scriptRows()))
	all := len(table.Rows())
	for _, step := range []struct {
		from, to string
		err      error
	}{
		{"GET", "tmp", nil},
		{"strlen", "Get", nil},
		{"TMP", "strlen", nil}, // a swap
		{"append", "", nil},
		{"script", "S_1", nil},
		{"incr", "incr", nil},
		{"replicaof", "follow", nil},
		{"append", "again", errRenameUnknown},
		{"script|load", "", errRenameUnknown},
		{"decr", "s_1", errRenameTaken},
		{"decr", "set", errRenameTaken},
	} {
		if err := table.Rename(step.from, step.to); !errors.Is(err, step.err) {
			t.Errorf("rename-command %s %q: %v, want %v", step.from, step.to, err, step.err)
		}
	}
	for call, want := range map[string]string{
		"GET k": "strlen", "strlen k": "get", "tmp k": "", "append k v": "", "s_1 LOAD x": "script|load", "script load x": "",
		"s_1 nothing": "", "incr k": "incr", "decr k": "decr", "set k v": "set", "follow": "",
	} {
		row, args := table.Resolve(bytes.Fields([]byte(call)))
		if got := nameOrEmpty(row); got != want || row != nil && table.Lookup(args) != row {
			t.Errorf("%s resolves to %q with %q, want %q", call, got, args, want)
		}
	}
	for name, want := range map[string]string{"s_1|load": "script|load", "S_1": "script", "script": "", "set|x": ""} {
		if got := nameOrEmpty(table.ResolveName(name)); got != want {
			t.Errorf("the name %s resolves to %q, want %q", name, got, want)
		}
	}
	if len(table.EnabledRows()) != all-1 || len(table.Rows()) != all || table.LookupName("append") == nil {
		t.Errorf("%d of %d rows are enabled, and there were %d", len(table.EnabledRows()), len(table.Rows()), all)
	}
}

func nameOrEmpty(row *Row) string {
	if row == nil {
		return ""
	}
	return row.FullName()
}
