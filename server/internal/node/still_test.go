package node

import "testing"

// TestNoExpiryOnImages: a script has seen a set, and comes to a second owner only after the set's time is over. The set is there for commands with keys of both owners, too.
func TestNoExpiryOnImages(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	a, b, to := keyOn(0, 2, "a"), keyOn(1, 2, "b"), keyOn(1, 2, "to")
	c := nodes[0].client(t)
	c.want("SADD "+b+" y", ":1|")
	c.send(eval(`redis.call('sadd', KEYS[1], 'x')
		redis.call('pexpire', KEYS[1], 1)
		for i = 1, 1000 do redis.call('scard', KEYS[1]) end
		for i = 1, 1e6 do end
		return {#redis.call('sunion', KEYS[1], KEYS[2]), redis.call('sunionstore', KEYS[3], KEYS[1], KEYS[2]), redis.call('scard', KEYS[1])}`, a, b, to))
	c.wantReply("*3|:2|:2|:1|")
}

// TestExpiredOnArrival: a string goes to an owner by whose time it has expired. What restores its encoding there must not leave a key that never expires.
func TestExpiredOnArrival(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	a, b := keyOn(0, 2, "a"), keyOn(1, 2, "b")
	c := nodes[0].client(t)
	for _, name := range []string{"rename", "copy"} {
		c.send(eval(`redis.call('setbit', KEYS[1], 7, 1)
			redis.call('pexpire', KEYS[1], 1)
			for i = 1, 1000 do redis.call('strlen', KEYS[1]) end
			for i = 1, 1e6 do end
			redis.call('`+name+`', KEYS[1], KEYS[2])`, a, b))
		c.wantReply("$-1|")
		if c.do("PTTL "+b) == ":-1|" {
			t.Errorf("%s has left %q for ever", name, c.do("GETDEL "+b))
		}
	}
}
