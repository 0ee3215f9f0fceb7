package admin

import (
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
)

// ImportLeases is implemented by a [Node] that grants leases to imports.
type ImportLeases interface {
	// LeaseImport runs CLIENT IMPORT-LEASE, and waits for other nodes. Its error is a client reply.
	LeaseImport(id string, token, millis, watermark int64, scope []string) (granted int64, err error)
}

// importLeaseRow is CLIENT IMPORT-LEASE. It has the ACL categories of CLIENT PAUSE, which also suspends eviction.
func importLeaseRow(flags command.Flag) *command.Row {
	const own = command.Slow | command.PauseExempt | command.ClusterWide | command.Extension | command.Management
	acquires := func(args [][]byte) bool { return string(args[3]) == "0" }
	option := func(p command.Param, token string) command.Param {
		return p.WithToken(token).Opt().Repeated().RepeatedToken()
	}
	return &command.Row{
		Name: "import-lease", Arity: -6, Flags: flags | own, Since: "0.4.0", Complexity: "O(N) for N nodes",
		Needs: command.If(feature.ImportLeases, acquires), Authorization: command.Authorization{NeedsLease: command.EveryCall},
		Summary: "Acquires, renews or releases a lease that suspends eviction.",
		Note:    "Used by `cachectl import` and `restore`. See [leases](import.md#leases).",
		Params: []command.Param{
			command.StrParam("id"), command.IntParam("token"), command.IntParam("milliseconds"), command.IntParam("watermark"),
			option(command.IntParam("db"), "DB"), option(command.StrParam("pattern"), "MATCH"), option(command.StrParam("excluded-pattern"), "EXCLUDE"),
		},
		Fn: clientImportLease,
	}
}

// importSourceRow is CLIENT IMPORT-SOURCE: https://valkey.io/commands/client-import-source/
func importSourceRow(flags command.Flag, onOff []command.Param) *command.Row {
	return &command.Row{
		Name: "import-source", Arity: 3, Flags: flags, Since: "8.1.0", Complexity: "O(1)", Params: onOff,
		Needs:   command.Always(feature.ImportLeases),
		Summary: "Lets this connection read and change the overdue keys that an import's lease keeps.",
		Note:    "From Valkey. See [leases](import.md#leases).",
		Fn:      command.NeedsConn(func(c *command.Ctx) { onOffArg(c, c.Conn.SetImporter) }),
	}
}

func clientImportLease(c *command.Ctx) {
	leases, ok := c.Node.(ImportLeases)
	if !ok {
		c.Out.Error("ERR this node grants no import leases")
		return
	}
	var numbers [3]int64
	for i := range numbers {
		if numbers[i], ok = command.IntArg(c, 3+i); !ok {
			return
		}
	}
	var scope []string
	for _, arg := range c.Args[6:] {
		scope = append(scope, string(arg))
	}
	token, err := leases.LeaseImport(string(c.Args[2]), numbers[0], numbers[1], numbers[2], scope)
	if err != nil {
		command.ReplyOKOrError(c, err)
		return
	}
	c.Out.Int(token)
}
