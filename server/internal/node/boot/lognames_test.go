package boot

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring"
)

// TestLogNamesNodes checks that node IDs are replaced with addresses, whether logged as string or as ring.NodeID.
func TestLogNamesNodes(t *testing.T) {
	a, b, c, gone := ring.NodeID(strings.Repeat("a", 40)), ring.NodeID(strings.Repeat("b", 40)), ring.NodeID(strings.Repeat("c", 40)), ring.NodeID(strings.Repeat("d", 40))
	m := &ring.Map{Nodes: []ring.Node{{ID: a, Addr: "10.0.0.1:7000"}, {ID: b, Addr: "10.0.0.2:7000"}, {ID: c, Addr: "10.0.0.2:7000"}}}
	var n names
	var out bytes.Buffer
	log := slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{ReplaceAttr: n.replace}))
	say := func(node any) string {
		out.Reset()
		log.Info("x", "node", node)
		_, text, _ := strings.Cut(strings.TrimSpace(out.String()), "node=")
		return text
	}
	if got := say(a); got != string(a) {
		t.Errorf("before there is a map: %s", got)
	}
	n.follow(func() *ring.Map { return m })
	for _, test := range []struct {
		node any
		want string
	}{
		{a, "10.0.0.1:7000"}, {string(a), "10.0.0.1:7000"}, {b, `"10.0.0.2:7000 (bbbbbbbb)"`}, {gone, string(gone)}, {"other", "other"}, {7, "7"}, {nil, "<nil>"},
	} {
		if got := say(test.node); got != test.want {
			t.Errorf("%v is shown as %s, not %s", test.node, got, test.want)
		}
	}
	n.follow(func() *ring.Map { return nil })
	if got := say(a); got != string(a) {
		t.Errorf("without a map: %s", got)
	}
}
