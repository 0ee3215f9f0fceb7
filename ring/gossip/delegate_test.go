package gossip

import (
	"log/slog"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
)

// lines counts what is written to a log.
type lines int

func (n *lines) Write(p []byte) (int, error) {
	*n++
	return len(p), nil
}

// TestLogOfManyMessages checks that ID conflicts and bad metadata each log at most one line per second.
func TestLogOfManyMessages(t *testing.T) {
	var written lines
	d := (*delegate)(&List{log: slog.New(slog.NewTextHandler(&written, nil))})
	node := &memberlist.Node{Name: "a"}
	began := time.Now()
	for range 1000 {
		d.NotifyConflict(node, node)
		d.NotifyUpdate(node)
	}
	if most := 2 * (2 + int(time.Since(began)/time.Second)); written < 2 || int(written) > most {
		t.Errorf("%d lines, want 2 to %d", written, most)
	}
}
