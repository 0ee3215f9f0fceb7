package command

import (
	"slices"
	"sync"

	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/push/broker"
)

// Authorization says what a call needs beyond the rights to its command, keys and channels. All fields are optional.
type Authorization struct {
	// RevealsKeys reports whether a call needs the right to read all keys.
	RevealsKeys func(args [][]byte) bool
	// AlsoNeeds returns the full name of another command that the user must be allowed to run, or "".
	AlsoNeeds func(args [][]byte) string
	// NeedsLease reports whether a Slow call is held, like a command on keys, while the node's users may be stale.
	NeedsLease func(args [][]byte) bool
	// ChangesUsers makes a call wait for a lease even if the node knows no users, as it may have missed the first.
	ChangesUsers bool
}

// EveryCall is a condition of [Authorization] that always holds.
func EveryCall([][]byte) bool { return true }

// Authorize returns why user may not make a call, or zero. A nil user has no rights. args must have at least the
// row's minimum number of arguments.
//
// It checks the keys that the call is routed and latched by. Key specs supply only the kind of access, because they can
// miss a key, such as that of a second STORE in GEORADIUS.
func Authorize(user *acl.User, row *Row, args [][]byte) acl.Denial {
	return authorize(user, row, args, row.RevealsKeys != nil && row.RevealsKeys(args))
}

// PlainlyAllowed is a shortcut for single-key commands: if it returns true, [Authorize] allows the call.
func PlainlyAllowed(user *acl.User, row *Row, args [][]byte) bool {
	r := row.rights
	return user != nil && r != nil && r.plain && user.RootAllows(&r.command, args[row.FirstKey], r.firstAccess(args))
}

// MayReadAnyKey reports whether one selector of user allows both the call and reading all keys.
func MayReadAnyKey(user *acl.User, row *Row, args [][]byte) bool {
	return !authorize(user, row, args, true).Denied()
}

// keyPositionPool holds buffers for Row.KeyPositions, whose argument escapes to the heap.
var keyPositionPool = sync.Pool{New: func() any { return new([]int) }}

// maxPooledKeys limits the capacity of a buffer in keyPositionPool.
const maxPooledKeys = 4096

func authorize(user *acl.User, row *Row, args [][]byte, readsAnyKey bool) acl.Denial {
	if user != nil && user.Unrestricted() {
		return acl.Denial{}
	}
	r := row.rights
	if user == nil || r == nil { // node-to-node commands have no rights
		return acl.Denial{Reason: acl.ReasonCommand, Object: row.fullName}
	}
	var call acl.Call
	call.Command, call.Args, call.First, call.Rest, call.ReadsAnyKey = &r.command, args, r.first, r.rest, readsAnyKey
	switch {
	case row.keyed == keyOne:
		call.Keys, call.First = r.firstKey[:], r.firstAccess(args)
	case row.Publishes():
		call.Channels = 1
	case row.ChangesSubscriptions():
		if kind, unsubscribes := row.Subscription(); !unsubscribes {
			call.Channels, call.Patterns = len(args)-1, kind == broker.Pattern
		}
	case row.keyed == keyMany:
		return authorizeKeys(user, row, &call)
	case row.AlsoNeeds != nil:
		if other := r.byName[row.AlsoNeeds(args)]; other != nil && !user.Check(&call).Denied() {
			call.Command, call.Args = other, nil
		}
	}
	return user.Check(&call)
}

func authorizeKeys(user *acl.User, row *Row, call *acl.Call) acl.Denial {
	buf := keyPositionPool.Get().(*[]int)
	defer keyPositionPool.Put(buf)
	// A call whose keys cannot be found fails with that error, and touches no key.
	if keys, err := row.KeyPositions(call.Args, (*buf)[:0]); err == nil {
		if call.Keys = keys; cap(keys) <= maxPooledKeys {
			*buf = keys
		}
	}
	return user.Check(call)
}

// rowRights is what Authorize needs of a row, computed once.
type rowRights struct {
	command     acl.Command
	firstKey    [1]int
	first, rest acl.Access                  // for the first key, and for the others
	flagsFor    func(args [][]byte) KeyFlag // overrides first in a row with one key
	byName      map[string]*acl.Command     // all commands of the table
	plain       bool                        // the row needs only its command and one key
}

func (r *rowRights) firstAccess(args [][]byte) acl.Access {
	if r.flagsFor != nil {
		return r.flagsFor(args).access()
	}
	return r.first
}

// indexRights prepares the rows for Authorize.
func indexRights(rows []*Row) *acl.Commands {
	commands, byName := make([]*acl.Command, len(rows)), map[string]*acl.Command{}
	for i, r := range rows {
		rights := &rowRights{
			command:  acl.Command{Name: r.fullName, Categories: r.deriveCategories(), NoAuth: r.Has(NoAuth)},
			firstKey: [1]int{r.FirstKey},
			plain:    r.keyed == keyOne && r.RevealsKeys == nil && r.AlsoNeeds == nil && !r.Has(readsPatterns),
			byName:   byName,
		}
		if n := len(r.Specs); n > 0 {
			rights.first, rights.rest, rights.flagsFor = r.Specs[0].Flags.access(), r.Specs[n-1].Flags.access(), r.Specs[0].FlagsFor
		}
		r.rights, commands[i], byName[r.fullName] = rights, &rights.command, &rights.command
	}
	return acl.NewCommands(commands, unimplemented)
}

// unimplemented are the commands of Redis 7.2 that have no row. Rules may name them, so that Redis's ACL files load.
var unimplemented = []string{
	"failover", "replicaof", "slaveof",
	"cluster|addslots", "cluster|addslotsrange", "cluster|bumpepoch", "cluster|delslots", "cluster|delslotsrange",
	"cluster|failover", "cluster|flushslots", "cluster|meet", "cluster|replicate", "cluster|reset", "cluster|saveconfig",
	"cluster|set-config-epoch", "cluster|setslot", "module|load", "module|loadex", "module|unload",

	// The sentinel port checks these.
	"sentinel", "sentinel|ckquorum", "sentinel|config", "sentinel|debug", "sentinel|failover", "sentinel|flushconfig",
	"sentinel|get-master-addr-by-name", "sentinel|get-primary-addr-by-name", "sentinel|help", "sentinel|info-cache",
	"sentinel|is-master-down-by-addr", "sentinel|is-primary-down-by-addr", "sentinel|master", "sentinel|masters",
	"sentinel|monitor", "sentinel|myid", "sentinel|pending-scripts", "sentinel|primaries", "sentinel|primary",
	"sentinel|remove", "sentinel|replicas", "sentinel|reset", "sentinel|sentinels", "sentinel|set",
	"sentinel|simulate-failure", "sentinel|slaves",
}

func (f KeyFlag) access() (a acl.Access) {
	if f&(KeyAccess|KeyCompared) != 0 {
		a |= acl.Read
	}
	if f&(KeyInsert|KeyUpdate|KeyDelete) != 0 {
		a |= acl.Write
	}
	return a
}

// ACL returns the commands that ACL rules may name.
func (t *Table) ACL() *acl.Commands { return t.acl }

// Categories returns the ACL categories of a row of [Table.At], including those that its flags imply.
func (r *Row) Categories() acl.Category { return r.rights.command.Categories }

func (r *Row) deriveCategories() (set acl.Category) {
	add := func(holds bool, names ...string) {
		for _, name := range names {
			if c := acl.CategoryNamed(name); c == 0 {
				panic("invalid command row " + r.fullName + ": unknown ACL category " + name)
			} else if holds {
				set |= c
			}
		}
	}
	add(true, r.ACL...)
	add(r.Has(Write) && !r.RunsScript(), "write")
	add(r.Has(ReadOnly) && !slices.Contains(r.ACL, "scripting"), "read")
	add(r.Has(Admin) || r.Has(Management), "admin", "dangerous")
	add(r.Has(PubSub), "pubsub")
	add(r.Has(Blocking), "blocking")
	add(r.Has(Fast), "fast")
	add(!r.Has(Fast), "slow")
	if r.parent != nil {
		set |= r.parent.Categories()
	}
	return set
}
