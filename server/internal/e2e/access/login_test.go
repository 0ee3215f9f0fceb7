package access

import (
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

func TestLogin(t *testing.T) {
	nodes := nodetest.Start(t, 1, 1)
	early := nodes[0].Client(t)
	early.Want("PING", "+PONG|")
	setUsers(t, nodes, "default off nopass +@all", "app on >secret +@all ~ok*", "disabled off >secret +@all")
	early.Want("GET ok", noKey) // still logged in, with the new rights

	c := nodes[0].Client(t)
	c.Want("PING", noAuth)
	for _, credentials := range []string{"app wrong", "disabled secret", "nobody secret", "default any"} {
		c.Want("AUTH "+credentials, wrongPass)
		c.Want("HELLO 3 AUTH "+credentials, wrongPass)
	}
	wantIn(t, c.Do("HELLO 2 AUTH app secret"), "proto")
	c.Want("AUTH app wrong", wrongPass)
	wantIn(t, c.Do("CLIENT INFO"), " user=app ")
	c.Want("RESET", "+RESET|")
	c.Want("GET ok", noAuth)

	c.Want("AUTH app secret", "+OK|")
	early.Want("CLIENT KILL USER nobody", "-ERR No such user 'nobody'|")
	early.Want("CLIENT KILL USER app", ":1|")
	c.WantClosed()
}

func TestUsersUnknown(t *testing.T) {
	for rules, want := range map[string]string{"off": noAuth, "on nopass +@all ~*": "$-1|"} {
		settings := nodetest.DefaultSettings()
		settings.UsersUnknown = true
		nodes := nodetest.StartPartial(t, 1, 1, 1, settings)
		c := nodes[0].Client(t)
		c.Want("PING", "+PONG|")
		for _, line := range []string{"GET k", "AUTH default any", "HELLO 3", "CONFIG GET *"} {
			wantIn(t, c.Do(line), "-LOADING")
		}
		setUsers(t, nodes, "default "+rules)
		c.Want("GET k", want)
	}
}

// A node without a lease may accept a password that the cluster has already removed.
func TestLoginWithoutALease(t *testing.T) {
	nodes := nodetest.Start(t, 1, 1)
	nd := nodes[0]
	grant(t, nodes, "+@all")
	nd.SetLease(0)
	confirmed := login(t, nd)
	nd.SetLease(forever)
	confirmed.Want("PING", "+PONG|")
	nd.SetLease(0)
	late := login(t, nd)
	grant(t, nodes, "+@all >second")
	late.Want("PING", "+PONG|")
	grant(t, nodes, "+@all >second <secret")
	late.WantClosed()
	confirmed.Want("PING", "+PONG|")
}
