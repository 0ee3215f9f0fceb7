package session

import (
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/ledger"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// A held transaction that waits for an earlier reply is retried, however long that reply is.
func TestLongReplyWakesHeldRequests(t *testing.T) {
	req := &request.Loop{Memory: new(ledger.Loop)}
	ledger.New(ledger.Options{}).AddLoop(req.Memory)
	s := &Session{c: new(netloop.Conn), mgr: &Manager{loop: new(netloop.Loop), req: req, counters: new(stats.Counters), view: new(ownership.View)}}
	s.out.s, s.flow.raisedLimit = s, MaxUnread
	s.out.push() // an earlier pending reply keeps this one off the connection
	s.WakeAtReply()
	if request.CompleteImmutable(s, s.out.push(), make([]byte, bus.LongFrame)); !s.mgr.req.Wake {
		t.Error("held requests are not retried")
	}
}
