package users

import (
	"slices"
	"testing"

	"github.com/ringcache/ringcache/server/internal/command/acl"
)

func TestLoadOutdatesUnappliedEdits(t *testing.T) {
	for name, loaded := range map[string]string{"added line": onlyA, "changed line": onlyA + "user b off"} {
		t.Run(name, func(t *testing.T) {
			for _, down := range []bool{false, true} {
				c := newCluster(t, 3, loaded)
				n, stale := c.nodes[0], c.nodes[1]
				stale.write(stale.aclPath(), withB)
				n.set("b", "on")
				stale.down = down
				must(t, n.Load(t.Context()))
				c.tick()
				stale.restartWith(withB)
				stale.expect("a default")
				stale.restartWith(withB + "user rescue on")
				n.expect("a default rescue")
				c.nodes[2].restartWith(withB) // written after ACL LOAD
				n.expect("a b default rescue")
			}
		})
	}
}

func TestNewNodesDoNotOutvoteAStoppedOne(t *testing.T) {
	c := newCluster(t, 3, withB)
	c.nodes[0].restartWith(onlyA + "user c on")
	for _, n := range c.nodes {
		n.down = true
	}
	for _, n := range c.nodes[1:] {
		n.wipe()
		n.restartWith(withB)
		n.expect("a c default")
	}
}

func TestRemovingAMemberRestoresNoAccess(t *testing.T) {
	c := newCluster(t, 3, withB)
	c.nodes[2].restartWith(onlyA + "user c on")
	c.nodes = c.nodes[:2]
	for _, n := range c.nodes {
		n.restartWith(withB)
	}
	c.nodes[0].expect("a default")
}

func TestDeletedDefaultLineRestoresNoStalePassword(t *testing.T) {
	for name, load := range map[string]bool{"restart": false, "ACL LOAD": true} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 2, onlyA)
			for _, n := range c.nodes {
				n.cfg.RequirePass = "old"
				n.restartWith(onlyA)
			}
			n, stale := c.nodes[0], c.nodes[1]
			n.set("default", "-flushall")
			n.cfg.RequirePass = "new"
			n.restartWith(onlyA)
			stale.restartWith(onlyA + "user default on >other")
			if stale.write(stale.aclPath(), onlyA); load {
				must(t, stale.Load(t.Context()))
			} else {
				stale.restartWith(onlyA)
			}
			n.expectPasswords("")
		})
	}
}

// The test tries every combination of an old line, a stored user and a new line. "" is no line, or no user.
func TestEditsOfOffAndNopass(t *testing.T) {
	texts, accepted := []string{""}, map[string]logins{}
	accepts := func(text string) logins {
		if _, known := accepted[text]; !known && decode(text).Enabled() {
			accepted[text] = loginsOf(decode(text)) &^ userExists
		}
		return accepted[text]
	}
	for _, passwords := range []string{"", "nopass", ">0", ">1", ">0 >1"} {
		texts = append(texts, decode("on "+passwords).Text(), decode("off "+passwords).Text())
	}
	for _, name := range []string{"a", acl.DefaultName} {
		for i := range len(texts) * len(texts) * len(texts) {
			old, stored, now := texts[i%len(texts)], texts[i/len(texts)%len(texts)], texts[i/len(texts)/len(texts)]
			after := func(combine combiner) logins {
				rules := ruleSet{name: stored}
				applyLine(rules, &files{rules: ruleSet{name: now}, commands: testTable().ACL()}, name, old, combine)
				return accepts(rules[name])
			}
			o, s, n := split(old), split(stored), split(now)
			editAdds := len(without(slices.Concat(n.flags, n.passwords), slices.Concat(o.flags, o.passwords))) > 0
			commandAdds := len(without(s.passwords, o.passwords)) > 0
			staysOpen := name == acl.DefaultName && now == "" && needsNoPassword(old) // as in Redis
			merged, restricted := after(merge), after(restrict)
			if restricted&^accepts(stored) != 0 || !editAdds && merged&^accepts(stored) != 0 {
				t.Errorf("%s: the edit from %q to %q adds a login to %q", name, old, now, stored)
			}
			if revoked := accepts(old) &^ accepts(now); !commandAdds && !staysOpen && (merged|restricted)&revoked != 0 {
				t.Errorf("%s: the edit from %q to %q leaves a revoked login in %q", name, old, now, stored)
			}
		}
	}
}
