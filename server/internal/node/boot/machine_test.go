package boot

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestDefaultMachine(t *testing.T) {
	with := func(id string) string { return defaultMachine(fstest.MapFS{bootIDFile: {Data: []byte(id)}}) }
	if got := with("0f3a91c2-7d54-4e0b-9a61-5b8c2d7e4f10\n"); got != "boot-0f3a91c2" {
		t.Errorf("got %q from a boot ID", got)
	}
	host := defaultMachine(fstest.MapFS{})
	if strings.HasPrefix(host, "boot-") || with("") != host || with("not an ID\n") != host {
		t.Errorf("got %q without a boot ID, and %q and %q with bad ones", host, with(""), with("not an ID\n"))
	}
}
