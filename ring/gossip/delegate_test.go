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

func TestDeadPeerIsNotLogged(t *testing.T) {
	for msg, want := range map[string]lines{
		"Push/Pull with a failed: dial tcp 127.0.0.1:17001: connect: connection refused": 0,
		"Failed fallback TCP ping: EOF":                     0,
		"Push/Pull with a failed: received invalid msgType": 1,
	} {
		var written lines
		stdLogger(slog.New(slog.NewTextHandler(&written, nil))).Print("[ERR] memberlist: ", msg)
		if written != want {
			t.Errorf("%s: %d lines, want %d", msg, written, want)
		}
	}
}
