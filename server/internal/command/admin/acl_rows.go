package admin

import (
	"bytes"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/server/internal/command"
)

// aclRow is the container ACL: https://redis.io/docs/latest/commands/acl/
func aclRow() *command.Row {
	const (
		anyone   = command.NoScript | command.Loading | command.Stale
		admin    = anyone | command.Admin | command.Slow | command.ClusterWide
		perUser  = "O(N) for N users"
		perRule  = "O(N) for N rules"
		channels = "Rules can restrict channels."
	)
	changesUsers := command.Authorization{ChangesUsers: true} // or a deleted user could recreate itself
	username := command.StrParam("username")
	everyNode := []string{"request_policy:all_nodes", "response_policy:all_succeeded"}
	return command.HelpSince(command.Container(&command.Row{
		Name: "acl", Arity: -2, Group: "server", Since: "6.0.0", Complexity: "Depends on the subcommand",
		Summary: "Manages users and their permissions.", Note: "Users belong to the cluster. See [ACL](acl.md).",
	}, nil, nil, []*command.Row{
		{
			Name: "cat", Arity: -2, Flags: anyone, Since: "6.0.0", Complexity: "O(1)", Fn: aclCat,
			Summary: "Returns all categories, or the commands of one.", Params: []command.Param{command.StrParam("category").Opt()},
		},
		{
			Name: "deluser", Arity: -3, Flags: admin, Since: "6.0.0", Complexity: perUser, Tips: everyNode, Fn: withStore(aclDelUser), Authorization: changesUsers,
			Summary: "Removes users, and disconnects their clients.", Params: []command.Param{username.Repeated()},
			Action: command.LoggedAs("acl-deluser", 2),
		},
		{
			Name: "dryrun", Arity: -4, Flags: admin, Since: "7.0.0", Complexity: perRule, Fn: withStore(aclDryRun),
			Summary: "Checks whether a user may run a command.", Secret: secretFrom(4),
			Params: []command.Param{username, command.StrParam("command"), command.StrParam("arg").Opt().Repeated()},
		},
		{
			Name: "genpass", Arity: -2, Flags: anyone, Since: "6.0.0", Complexity: "O(1)", Fn: aclGenPass,
			Summary: "Returns a random password in hexadecimal, of 256 bits by default.", Params: []command.Param{command.IntParam("bits").Opt()},
		},
		{
			Name: "getuser", Arity: 3, Flags: admin, Since: "6.0.0", Complexity: perRule, Fn: withStore(aclGetUser),
			Summary: "Returns a user's flags, password hashes and permissions.", Params: []command.Param{username},
			History: [][2]string{{"6.2.0", channels}, {"7.0.0", "The reply includes selectors, and shows patterns as rules."}},
		},
		{
			Name: "list", Arity: 2, Flags: admin, Since: "6.0.0", Complexity: perUser, Fn: withStore(aclList),
			Summary: "Returns each user as a line of an ACL file.",
		},
		{
			Name: "load", Arity: 2, Flags: admin, Since: "6.0.0", Complexity: perUser, Fn: withStore(aclLoad), Authorization: changesUsers,
			Summary: "Replaces all users with those in this node's `aclfile`.", Action: command.LoggedAs("acl-load", 0),
		},
		{
			Name: "log", Arity: -2, Flags: admin, Since: "6.0.0", Complexity: "O(N) for N entries", Fn: withStore(aclLog),
			Summary: "Returns the newest `count` denied commands and logins, 10 by default, or clears them.",
			Params:  []command.Param{command.OneOf("operation", command.IntParam("count"), command.TokenParam("reset", "RESET")).Opt()},
			History: [][2]string{{"7.2.0", "Entries have an ID and timestamps."}}, Action: aclLogAction,
			Authorization: leaseFor(aclLogAction),
		},
		{
			Name: "save", Arity: 2, Flags: admin, Since: "6.0.0", Complexity: perUser, Tips: everyNode, Fn: withStore(aclSave),
			Summary: "Writes all users to `aclfile`.", Action: command.LoggedAs("acl-save", 0),
		},
		{
			Name: "setuser", Arity: -3, Flags: admin, Since: "6.0.0", Complexity: perRule, Tips: everyNode, Fn: withStore(aclSetUser), Authorization: changesUsers,
			Summary: "Applies rules to a user, who is created if necessary.", Params: []command.Param{username, command.StrParam("rule").Opt().Repeated()},
			History: [][2]string{{"6.2.0", channels}, {"7.0.0", "Rules can have selectors, and separate read and write patterns."}},
			Action:  setUserAction, Secret: secretFrom(2),
		},
		{
			Name: "users", Arity: 2, Flags: admin, Since: "6.0.0", Complexity: perUser, Fn: withStore(aclUsers),
			Summary: "Returns the names of all users.",
		},
		{
			Name: "whoami", Arity: 2, Flags: anyone, Since: "6.0.0", Complexity: "O(1)", Summary: "Returns the name of this connection's user.",
			Fn: command.NeedsConn(func(c *command.Ctx) { c.Out.BulkString(c.Conn.User()) }),
		},
	}), "6.0.0")
}

// leaseFor makes the calls that are operator actions wait for a lease, so that a deleted user cannot use a node with
// outdated users to change the cluster.
func leaseFor(action func([][]byte) command.Action) command.Authorization {
	return command.Authorization{NeedsLease: func(args [][]byte) bool { return action(args).Name != "" }}
}

// configSetNeedsLease exempts only the local settings that an operator may need to reconnect a node, or keep it alive.
func configSetNeedsLease(args [][]byte) bool {
	for pair := range slices.Chunk(args[2:], 2) {
		switch name := strings.ToLower(command.Preview(pair[0])); name {
		case "cluster-secret-file", "loglevel", "maxclients", "maxmemory":
		default:
			if !strings.HasPrefix(name, "tls-") {
				return true
			}
		}
	}
	return false
}

// secretFrom marks the arguments from position first on as secret.
func secretFrom(first int) func([][]byte, int) bool {
	return func(_ [][]byte, i int) bool { return i >= first }
}

// setUserAction logs the username, unless a password may have taken its place.
func setUserAction(args [][]byte) command.Action {
	action := command.Action{Name: "acl-setuser"}
	if name := args[2]; len(name) <= maxActionArg && !bytes.ContainsAny(name, "><#! ") {
		action.Node = string(name)
	}
	return action
}

func aclLogAction(args [][]byte) command.Action {
	if len(args) == 3 && is(args[2], "reset") {
		return command.Action{Name: "acl-log-reset"}
	}
	return command.Action{}
}
