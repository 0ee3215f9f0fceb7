package admin

import (
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// BackupStream names a stream of `cachectl backup`.
type BackupStream struct {
	Backup, Node string
	Number       int64
}

// Backups is implemented by a [Node] that takes part in backups. Only MarkBackup does not wait for other nodes. Errors
// are client replies without the leading "-".
type Backups interface {
	OpenBackup(s BackupStream, primariesOnly, yield bool) error
	// ReadBackup returns bytes of a stream from offset on, and the number of slots that its snapshot has.
	ReadBackup(s BackupStream, offset int64) (pieces [][]byte, copied int, err error)
	CloseBackup(s BackupStream)
	// MarkBackup returns this node's stream and its current end. The number is 0 unless a stream has a whole
	// snapshot of the covered slots.
	MarkBackup(backup string, covered *slots.Set) (s BackupStream, offset int64)
}

// maxBackupArg limits the bytes of a backup's or a node's ID.
const maxBackupArg = 64

// backupRows returns the subcommands of CLUSTER for backups.
func backupRows() []*command.Row {
	const flags = command.Admin | command.NoScript | command.ClusterWide | command.Extension
	row := func(name, summary, note string, fn func(*command.Ctx, Backups, BackupStream), more ...command.Param) *command.Row {
		params := append([]command.Param{command.StrParam("backup-id"), command.StrParam("node-id"), command.IntParam("stream")}, more...)
		return &command.Row{
			Name: name, Arity: 2 + len(params), Flags: flags | command.Slow | command.Management, Needs: command.Always(feature.Journal),
			Authorization: command.Authorization{RevealsKeys: command.EveryCall, NeedsLease: command.EveryCall},
			Since:         "0.3.0", Complexity: "O(1)", Summary: summary, Params: params, Note: "Used by `cachectl backup`. " + note,
			Fn: func(c *command.Ctx) { withBackupStream(c, fn) },
		}
	}
	open := row("backup-open", "Starts a stream of a node's data and changes.", "See [backups](backup.md#protocol).", backupOpen)
	open.Arity, open.Params = -open.Arity, append(open.Params, command.TokenParam("primaries", "PRIMARIES").Opt(), command.TokenParam("yield", "YIELD").Opt())
	open.Action = func(args [][]byte) command.Action {
		return command.Action{Name: "backup", Node: string(args[3][:min(len(args[3]), maxBackupArg)])}
	}
	return []*command.Row{
		row("backup-close", "Ends a backup stream.", "Succeeds even if the stream does not exist.",
			func(c *command.Ctx, b Backups, s BackupStream) { b.CloseBackup(s); c.Out.OK() }),
		{
			Name: "backup-mark", Arity: 3, Flags: flags, Needs: command.Always(feature.Journal),
			Authorization: command.Authorization{RevealsKeys: command.EveryCall},
			Since:         "0.3.0", Complexity: "O(N) for N slots", Tips: []string{"nondeterministic_output"},
			Summary: "Returns each primary's slots, and the end of its backup stream.", Params: []command.Param{command.StrParam("backup-id")},
			Note:   "Used by `cachectl backup`. Inside `MULTI`, the offsets are of one point in time.",
			Fanout: command.Fanout{Join: command.JoinConcat, PartFn: backupMarkPart},
		},
		open,
		row("backup-read", "Reads from a backup stream.", "Frees the bytes before `offset`.", backupRead, command.IntParam("offset")),
	}
}

// routeParts sends the subcommands that have a PartFn to all primaries. command.Container has made them local.
func routeParts(container *command.Row) *command.Row {
	for _, sub := range container.Sub {
		if sub.PartFn != nil {
			sub.Route = command.AllPrimaries
		}
	}
	return container
}

func withBackupStream(c *command.Ctx, fn func(*command.Ctx, Backups, BackupStream)) {
	backups, supported := c.Node.(Backups)
	switch number, ok := store.ParseInt(c.Args[4]); {
	case !ok || number < 1 || len(c.Args[2]) > maxBackupArg || len(c.Args[3]) > maxBackupArg:
		c.Out.Error(resp.ErrSyntax)
	case !supported:
		c.Out.Error("ERR this node cannot take part in a backup")
	default:
		fn(c, backups, BackupStream{Backup: string(c.Args[2]), Node: string(c.Args[3]), Number: number})
	}
}

func backupOpen(c *command.Ctx, b Backups, s BackupStream) {
	options := c.Args[5:]
	take := func(word string) bool {
		found := len(options) > 0 && command.IsWord(options[0], word)
		if found {
			options = options[1:]
		}
		return found
	}
	primariesOnly, yield := take("primaries"), take("yield")
	if len(options) > 0 {
		c.Out.Error(resp.ErrSyntax)
		return
	}
	command.ReplyOKOrError(c, b.OpenBackup(s, primariesOnly, yield))
}

func backupRead(c *command.Ctx, b Backups, s BackupStream) {
	offset, ok := command.IntArg(c, 5)
	if !ok {
		return
	}
	pieces, copied, err := b.ReadBackup(s, offset)
	if err != nil {
		command.ReplyOKOrError(c, err)
		return
	}
	c.Out.Array(1 + len(pieces))
	c.Out.Int(int64(copied))
	for _, piece := range pieces {
		c.Out.Bulk(piece)
	}
}

// backupMarkPart replies with one mark: node ID, stream number, offset, Unix milliseconds, and a bitmap of the slots.
func backupMarkPart(c *command.Ctx) {
	backups, ok := c.Node.(Backups)
	if len(c.Args[2]) > maxBackupArg {
		c.Out.Error(resp.ErrSyntax)
		return
	} else if !ok { // a transaction's planner checks the arguments without a node
		c.Out.Array(0)
		return
	}
	covered := c.CoveredSlots
	if covered == nil {
		covered = new(slots.Set)
		for slot := range uint16(slots.Count) {
			covered.Set(slot, c.Owned == nil || c.Owned(slot))
		}
	}
	s, offset := backups.MarkBackup(string(c.Args[2]), covered)
	c.Out.Array(1)
	c.Out.Array(5)
	c.Out.BulkString(s.Node)
	c.Out.Int(s.Number)
	c.Out.Int(offset)
	c.Out.Int(c.Now)
	c.Out.Bulk(covered.Append(nil))
}
