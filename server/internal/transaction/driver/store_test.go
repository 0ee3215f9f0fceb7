package driver

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/replication/txn"
)

// A step fails if any of its commands does. Only the first byte of the last reply is read.
func TestStatusOf(t *testing.T) {
	for reply, want := range map[string]txn.RunStatus{
		"*0|":                  txn.Succeeded,
		"*2|$4|-ERR|:1|":       txn.Succeeded,
		"*2|*1|-ERR nested|_|": txn.Succeeded,
		"*2|:1|*9|unscanned":   txn.Succeeded,
		"":                     txn.Failed,
		"-ERR x|":              txn.Failed,
		"*1|-ERR x|":           txn.Failed,
		"*2|-ERR x|:1|":        txn.Failed,
		"*3|:1|!1|x|:1|":       txn.Failed,
		"*2|*2|:1|:2|-ERR x|":  txn.Failed,
		"*2|:1|":               txn.Failed,
		"*3|$9|short":          txn.Failed,
	} {
		if got := statusOf([]byte(strings.ReplaceAll(reply, "|", "\r\n"))); got != want {
			t.Errorf("%q: status %d, want %d", reply, got, want)
		}
	}
}
