package command

import (
	"bytes"
	"errors"
	"slices"
	"strings"
)

// rename-command.
//
// A rename changes only the names that clients and their scripts may use. Each call is translated where it enters, in
// the session or in redis.call. Forwarded requests, transactions, effects and the journal all have the original names,
// so they do not depend on any node's settings. As in Redis, ACL rules and statistics keep those names too.
//
// Rejected: renaming the rows, as Redis does. Its replicas and append-only files break unless all names agree for ever.

// Errors of [Table.Rename]. They lack the new name, which is a secret.
var (
	errRenameUnknown = errors.New("no such command")
	errRenameTaken   = errors.New("another command already has the new name")
)

// absentCommands are those of Redis 8.8 and Valkey 9.1 that a node lacks, and their config files may rename.
var absentCommands = strings.Fields(`
	arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext arop arring
	arscan arseek arset clusterscan failover replicaof slaveof stralgo trimslots vadd vcard vdim vemb vgetattr vinfo
	vismember vlinks vrandmember vrange vrem vsetattr vsim post host:`)

// clientNames holds the names by which clients call commands.
type clientNames struct {
	rows    []*Row          // the commands that are not disabled, sorted by their original names
	kept    index           // those that have their original names
	aliases map[string]*Row // the others, by their new names in lower case; nil without renames
	longest int             // bytes in the longest alias
}

// Rename gives the command that clients know as from the name to, or disables it if to is empty. It may be called only
// before the first command runs.
func (t *Table) Rename(from, to string) error {
	names := &t.client
	from, to = lowerASCII([]byte(from)), lowerASCII([]byte(to))
	row := names.find([]byte(from))
	switch taken := names.find([]byte(to)); {
	case row == nil && slices.Contains(absentCommands, from):
		return nil
	case row == nil:
		return errRenameUnknown
	case taken != nil && taken != row:
		return errRenameTaken
	}
	if names.aliases == nil {
		names.aliases = map[string]*Row{}
	}
	delete(names.aliases, from)
	isRenamed := func(r *Row) bool { return r == row || names.kept.find([]byte(r.Name)) == nil }
	names.kept = newIndex(slices.DeleteFunc(slices.Clone(names.rows), isRenamed))
	if to == "" {
		names.rows = slices.DeleteFunc(slices.Clone(names.rows), func(r *Row) bool { return r == row })
	} else {
		names.aliases[to], names.longest = row, max(names.longest, len(to))
	}
	return nil
}

func (n *clientNames) find(name []byte) *Row {
	if row := n.kept.find(name); row != nil || len(name) > n.longest {
		return row
	}
	return n.aliases[lowerASCII(name)]
}

// lowerASCII folds case as Redis does for the names of commands.
func lowerASCII(name []byte) string {
	lower := slices.Clone(name)
	for i, c := range lower {
		if c >= 'A' && c <= 'Z' {
			lower[i] |= 0x20
		}
	}
	return string(lower)
}

// HasRenames reports whether any command is renamed or disabled.
func (t *Table) HasRenames() bool { return t.client.aliases != nil }

// LookupUnrenamed is [Table.Lookup], at the same cost, but finds no command that is renamed or disabled.
func (t *Table) LookupUnrenamed(args [][]byte) *Row { return t.client.kept.lookup(args) }

// Resolve is [Table.Lookup] for a call by a client or its script. It also returns the call with the command's original
// name. That is args itself, unless the command is renamed.
func (t *Table) Resolve(args [][]byte) (*Row, [][]byte) {
	if row := t.LookupUnrenamed(args); row != nil || !t.HasRenames() {
		return row, args
	}
	named := t.client.find(args[0])
	if named == nil {
		return nil, args
	}
	original := append([][]byte{[]byte(named.Name)}, args[1:]...)
	if row := t.Lookup(original); row != nil {
		return row, original
	}
	return nil, args
}

// ResolveName is [Table.LookupName] for a name that a client has given.
func (t *Table) ResolveName(name string) *Row {
	row, _ := t.Resolve(bytes.SplitN([]byte(name), []byte("|"), 2))
	if row != nil && row.parent == nil && strings.Contains(name, "|") {
		return nil
	}
	return row
}

// EnabledRows is [Table.Rows] without the disabled commands.
func (t *Table) EnabledRows() []*Row { return t.client.rows }
