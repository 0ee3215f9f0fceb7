package command

// Op identifies a command that a session runs itself, or that changes how the session treats other commands. Code
// must test a row's Op, flags or [Edit], never its name: subcommands share names with commands.
type Op uint8

// The ops. Most rows have OpNone.
const (
	OpNone Op = iota
	OpMulti
	OpExec
	OpDiscard
	OpWatch
	OpUnwatch
	OpAuth
	OpHello
	OpPing
	OpSelect
	OpQuit
	OpReset
	OpMonitor
	OpInfo
	OpScan
	OpMget
	OpMigrate
	OpSync
	OpClient
	OpClientCaching
	OpClientPause
	OpClientTracking
	OpClusterNodes
	OpScriptLoad

	// Subscribing and unsubscribing come last: see [Row.ChangesSubscriptions].
	opChannels
	opPatterns
	opShards
)

// Edit classifies a write, for code that has to follow or reproduce it. It is zero in rows that no such code supports.
type Edit uint8

// The edits.
const (
	EditRename   Edit = iota + 1 // moves the first key to the second
	EditRenameNX                 // like EditRename, unless the second key exists
	EditCopy                     // copies the first key to the second

	EditDeleteKeys   // deletes whole keys
	EditDeleteFields // deletes fields of a hash
)

// RequestedEffect reports whether a call of r asked for the effect. A deletion that it did not ask for is an expiry or
// an eviction during the call.
func (r *Row) RequestedEffect(effect *Row) bool {
	return !effect.Has(Reclaims) || r.Edit == effect.Edit
}
