package node

import (
	"strconv"
	"testing"

	"github.com/ringcache/ringcache/server/internal/scripting/registry"
)

// TestOwnClientsGetPlaces: the script of a node's own client does not wait until no other node has one that wants a place.
func TestOwnClientsGetPlaces(t *testing.T) {
	const others, count = 8, "return redis.call('incr', KEYS[1])"
	nodes := startNodes(t, 2, 1)
	home, call := nodes[0], eval(count, keyOn(0, 2, "turn"), keyOn(1, 2, "far"))
	for range registry.Places {
		home.owner.Scripts.TakePlace()
	}
	var far []*tclient
	for range others {
		c := nodes[1].client(t)
		c.send(call)
		far = append(far, c)
	}
	own := home.client(t)
	own.send(call)
	waitHeld(t, home, others, 1)
	home.owner.Scripts.LeavePlace()
	if got := own.reply(); got == ":"+strconv.Itoa(others+1)+"|" {
		t.Errorf("the node's own client was served last: %q", got)
	}
	for _, c := range far {
		c.reply()
	}
}
