package access

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// exempt lists the commands that need no right, as in Redis.
var exempt = []string{"auth", "hello", "quit", "reset"}

// TestEveryCommandNeedsItsRight takes one command at a time from a user who may do everything else.
func TestEveryCommandNeedsItsRight(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	grant(t, nodes, "")
	admin, table := nodes[0].Client(t), nodes[0].Table()
	admin.Want("SET 1 before", "+OK|")
	clients := []*nodetest.Client{login(t, nodes[0]), login(t, nodes[1]), login(t, nodes[2])}
	for i := range table.Len() {
		row := table.At(i)
		args := strings.Split(row.FullName(), "|")
		if row.Has(command.NoAuth) != slices.Contains(exempt, row.FullName()) {
			t.Errorf("%s: the list of exempt commands is wrong", row.FullName())
		}
		if row.Has(command.NoAuth) || row.Sub != nil && !row.ArityOK(1) { // a container is covered by its subcommands
			continue
		}
		for !row.ArityOK(len(args)) {
			args = append(args, "1")
		}
		grant(t, nodes, "~* &* +@all -"+row.FullName())
		wantRefused(t, clients[i%3], row, args)
		admin.Want("GET 1", "$6|before|")
	}
	admin.Want("DBSIZE", ":1|")
	for _, nd := range nodes {
		for i, c := range nd.Node().Stats().PerCommand {
			if c.Calls > 0 && !slices.Contains(strings.Fields("auth set get dbsize strlen exists multi exec eval eval_ro"), table.At(i).FullName()) {
				t.Errorf("%s has run", table.At(i).FullName())
			}
		}
	}

	grant(t, nodes, "")
	c := clients[0]
	c.Want("AUTH app secret", "+OK|")
	wantIn(t, c.Do("HELLO"), "proto")
	c.Want("RESET", "+RESET|")
	clients[1].Want("QUIT", "+OK|")
}

func wantRefused(t *testing.T, c *nodetest.Client, row *command.Row, args []string) {
	t.Helper()
	name, call := row.FullName(), nodetest.Encode(args...)
	reason := "User app has no permissions to run the '" + name + "' command"
	refused := "-NOPERM " + reason + "|"
	other, otherReply, eval := nodetest.Cmd("STRLEN 1"), ":6|", "EVAL"
	switch name {
	case "exec":
		refused = "-" + command.ExecAborted + refused[1:]
	case "strlen":
		other, otherReply = nodetest.Cmd("EXISTS 1"), ":1|"
	case "eval":
		eval = "EVAL_RO"
	}

	c.Send(call)
	c.WantReply(refused)

	c.Send(other + call + other)
	c.WantReply(otherReply)
	c.WantReply(refused)
	c.WantReply(otherReply)

	if name != "multi" {
		c.Send(nodetest.Cmd("MULTI") + call)
		c.WantReply("+OK|")
		if c.WantReply(refused); name != "exec" {
			wantIn(t, c.Do("EXEC"), "-EXECABORT")
		}
	}

	c.Send(nodetest.Encode(append([]string{eval, "return redis.call(unpack(ARGV))", "1", "1"}, args...)...))
	if row.Has(command.NoScript) {
		wantIn(t, c.Reply(), "-ERR This Redis command is not allowed from script")
	} else {
		wantIn(t, c.Reply(), "-ERR ACL failure in script: "+reason)
	}
}
