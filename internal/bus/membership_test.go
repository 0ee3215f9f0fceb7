package bus

import (
	"bytes"
	"errors"
	"testing"

	"github.com/ringcache/ringcache/internal/tlsconn"
)

func replying(p []byte) *recordedConn {
	return &recordedConn{dialConn: dialConn{loopConn{Reader: bytes.NewReader(p)}}}
}

func TestMembershipNeedsNoCredentials(t *testing.T) {
	for mode := range TLSRequired + 1 {
		l, _ := listen(t, guarded("a", policyOf(t, mode, nil, "s")))
		for cluster, want := range map[string]Membership{"c": Member, "other": NotMember, "": NotMember} {
			if got := QueryMembership(t.Context(), l.Addr().String(), identity("b", cluster, "")); got != want {
				t.Errorf("mode %d, cluster %q: got %d, want %d", mode, cluster, got, want)
			}
		}
	}
	if got := queryMembership(replying((&challenge{Status: statusSecret}).bytes()), "c"); got != MaybeMember {
		t.Errorf("an older node: %d", got)
	}
}

func TestWebServerIsNoNode(t *testing.T) {
	reply, p := []byte("HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n"), policyOf(t, TLSRequired, nil, "s")
	_, err := clientHandshakeTLS(tlsconn.Client(replying(reply), p.Client), KindControl, guarded("a", p), nil)
	if got := queryMembership(replying(reply), "c"); got != NotMember || !errors.Is(err, ErrNotBus) {
		t.Errorf("membership %d, %v", got, err)
	}
}

func FuzzMembership(f *testing.F) {
	f.Add((&challenge{Status: statusMember}).bytes())
	f.Add((&hello{Kind: kindMembership, Cluster: "c", Node: "-"}).bytes())
	f.Fuzz(func(t *testing.T, in []byte) {
		if queryMembership(replying(in), "c") == Member && status(in[0]) != statusMember {
			t.Error("another status counts as a member's")
		}
		if h, _, err := serverHandshake(replying(in), identity("a", "c", ""), func(hello) error { return nil }); err == nil && h.Kind == kindMembership {
			t.Error("a query opens a connection")
		}
	})
}
