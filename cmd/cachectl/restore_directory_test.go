package main

import (
	"os"
	"testing"
)

func TestRestoreListsDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	n := startNode(t, nil)
	says(t, "-a "+n.addr+" restore .", "without files", "exit 1")
	if err := os.WriteFile("cache.rdb", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	says(t, "-a "+n.addr+" restore . --replace", "newest first: cache.rdb (0", "exit 1")
}
