package command

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/server/internal/command/acl"
)

// Table holds every command of a node.
type Table struct {
	Limits Limits // may be changed only before the first command runs

	rows     []*Row // top-level commands, sorted by name
	all      []*Row // commands and subcommands, by Index
	core     coreTypes
	types    []*registeredType // by store.Type, from store.FirstOpaque on
	acl      *acl.Commands
	index    index
	internal index // like index, but includes the node-to-node commands
	client   clientNames
}

// NewTable builds a table of this package's commands, the given rows and those of the types. Use it through
// all.NewTable, which supplies them. It panics if a row is malformed, or if a family is missing.
func NewTable(rows []*Row, coreTypes []CoreType, valueTypes []ValueType) *Table {
	core, coreRows := registerCoreTypes(coreTypes)
	types, typeRows := registerTypes(valueTypes)
	rows = slices.Concat(rows, connRows(), keyRows(), expireRows(), waitRows(), multiRows(), scriptRows(), pubsubRows(),
		dumpRows(), migrateRows(), coreRows, typeRows)
	for _, group := range Groups {
		optional := group == "cluster" || group == "sentinel" // these groups have no data commands
		if !optional && !slices.ContainsFunc(rows, func(r *Row) bool { return r.Group == group }) {
			panic("the command table lacks the group " + group + ": use all.NewTable")
		}
	}
	t := newTable(rows)
	t.core, t.types = core, types
	t.setRestoreLevels()
	return t
}

func newTable(rows []*Row) *Table {
	t := &Table{rows: rows, Limits: Limits{LongReply: MaxString, Restore: MaxString}}
	slices.SortFunc(t.rows, func(a, b *Row) int { return strings.Compare(a.Name, b.Name) })
	for _, r := range t.rows {
		t.add(r, nil)
	}
	t.index, t.acl = newIndex(t.rows), indexRights(t.all)
	for _, r := range t.rows {
		if r.MayBeAtomic {
			r.atomic = new(Row)
			*r.atomic = *r
			r.atomic.Split = NoSplit
		}
	}
	t.internal, t.client = t.index, clientNames{rows: t.rows, kept: t.index}
	if t.index.find([]byte("exec")) != nil { // tables in tests may lack EXEC
		t.internal = newIndex(append(append(t.internalRows(), t.passiveWaitRow(), t.trackRow(), t.batchRow(), t.legacyBatchRow()), t.rows...))
	}
	return t
}

func (t *Table) add(r, parent *Row) {
	r.parent, r.fullName = parent, r.Name
	if parent != nil {
		r.fullName = parent.Name + "|" + r.Name
		if r.Group == "" {
			r.Group = parent.Group
		}
		if r.Route == ByKey && r.FirstKey == 0 && r.Keys == nil {
			r.Route = parent.Route
		}
	}
	switch {
	case r.Has(publishes):
		r.keyed, r.Keys = keyMany, channelAt
	case r.ChangesSubscriptions(), r.FirstKey == 0 && r.Keys == nil:
		r.keyed = keyNone
	case r.Keys == nil && r.FirstKey == r.LastKey:
		r.keyed = keyOne
	default:
		r.keyed = keyMany
	}
	r.simple = r.keyed == keyOne && r.Route == ByKey && r.Flags&(ReadOnly|Write) != 0 && !r.Has(PubSub)
	r.resolveReturns()
	if r.Patterns != nil {
		r.Flags |= readsPatterns
	}
	if r.KeyStep == 2 && r.LastKey == -1 {
		r.Flags |= pairedArgs
	}
	if r.Split == SplitKeys || r.Split == SplitPairs {
		r.Strategy = InParts
	}
	r.number = len(t.all)
	t.all = append(t.all, r)
	if err := r.validate(); err != "" {
		panic("invalid command row " + r.fullName + ": " + err)
	}
	if len(r.Sub) > 0 {
		for _, sub := range r.Sub {
			t.add(sub, r)
		}
		r.subs = newIndex(r.Sub)
	}
}

// Groups are the groups that COMMAND DOCS knows, apart from those of value types.
var Groups = []string{
	"bitmap", "cluster", "connection", "generic", "geo", "hash", "hyperloglog", "list", "pubsub", "scripting", "sentinel",
	"server", "set", "sorted-set", "stream", "string", "transactions",
}

// validate returns what is wrong with the row, or "".
func (r *Row) validate() string {
	switch {
	case r.Name == "" || r.Name != strings.ToLower(r.Name):
		return "the name is not in lower case"
	case r.Arity == 0:
		return "no arity"
	case r.valueType == nil && !slices.Contains(Groups, r.Group):
		return fmt.Sprintf("unknown group %q", r.Group)
	case r.Summary == "" || r.Since == "":
		return "no summary or since"
	case r.parent != nil && len(r.Sub) > 0:
		return "a subcommand has subcommands"
	case r.Has(Write) && r.Has(ReadOnly):
		return "both write and readonly"
	case r.Route == AllPrimaries && r.PartFn == nil:
		return "an AllPrimaries row has no PartFn"
	case r.Route == AllPrimaries && r.keyed != keyNone:
		return "an AllPrimaries row has keys"
	case r.Route == AllPrimaries && r.Has(Write) != (r.ApplyFn != nil):
		return "an AllPrimaries row that writes needs an ApplyFn"
	case r.Fn != nil && (r.PartFn != nil || r.ApplyFn != nil):
		return "Fn hides PartFn and ApplyFn"
	case r.Route != AllPrimaries && r.Fn == nil && len(r.Sub) == 0 && !r.Has(NoQueue):
		return "no Fn"
	case r.Route == ByKey && r.keyed == keyNone && r.Fn != nil:
		return "routed by key and has none"
	case (r.Join == JoinCustom) != (r.JoinFn != nil):
		return "JoinFn and Join disagree"
	case r.Join == JoinNone && (r.Route == AllPrimaries || r.Split == SplitKeys || r.Split == SplitPairs):
		return "split, but not joined"
	case (r.Split == SplitGet) != (r.Gather != nil):
		return "Gather and Split disagree"
	case r.Split == SplitKeys && (r.FirstKey != 1 || r.LastKey >= 0 || r.KeyStep != 1):
		return "SplitKeys, but no list of keys follows the name"
	case (r.Strategy == InPartsIfValid) != (r.Check != nil):
		return "Check and Strategy disagree"
	case r.Has(Blocking) != (r.TimeoutAt != nil) || r.Has(Blocking) && (r.keyed != keyMany || r.Split != NoSplit || r.Has(Slow)):
		return "Blocking rows, and no others, have a TimeoutAt, keys found by a list, and are run by one node"
	case r.Split == SplitPairs && (r.FirstKey != 1 || r.LastKey != -1 || r.KeyStep != 2):
		return "SplitPairs, but the arguments are not pairs"
	}
	if err := r.validateKeys(); err != "" {
		return err
	}
	return validateParams(r.Params, len(r.Specs))
}

func (r *Row) validateKeys() string {
	first := 1
	if r.parent != nil {
		first = 2
	}
	least := max(r.Arity, -r.Arity)
	switch {
	case r.Has(PubSub): // channels only look like keys
	case r.FirstKey == 0 && (r.LastKey != 0 || r.KeyStep != 0):
		return "no first key, but a last or a step"
	case r.FirstKey != 0 && (r.FirstKey < first || r.FirstKey >= least || r.KeyStep < 1):
		return "the first key or the step is impossible"
	case r.FirstKey != 0 && r.LastKey >= 0 && (r.LastKey < r.FirstKey || r.LastKey >= least):
		return "the last key is impossible"
	case r.keyed != keyNone && len(r.Specs) == 0:
		return "keys without specs"
	case r.Keys != nil && !r.Has(MovableKeys):
		return "Keys without MovableKeys"
	case r.SlotArg != nil && (r.Route != Local || r.keyed != keyNone):
		return "SlotArg in a row with keys or another route"
	}
	for i := range r.Specs {
		if s := &r.Specs[i]; (s.FlagsFor != nil) != (s.Flags&KeyVariableFlags != 0) {
			return "FlagsFor and KeyVariableFlags disagree"
		}
	}
	return ""
}

func validateParams(params []Param, specs int) string {
	for i := range params {
		p := &params[i]
		switch {
		case p.Name == "" || p.Type == "":
			return "a parameter without a name or a type"
		case p.Type == TypeKey && (p.Spec < 0 || p.Spec >= specs):
			return "parameter " + p.Name + " names no key spec"
		case (p.Type == TypeOneOf || p.Type == TypeBlock) != (len(p.Sub) > 0):
			return "parameter " + p.Name + " has parts and is no choice or block, or the reverse"
		case p.Type == TypePureToken && p.Token == "":
			return "parameter " + p.Name + " is a token without a word"
		}
		if err := validateParams(p.Sub, specs); err != "" {
			return err
		}
	}
	return ""
}

// Rows lists the commands by name. Subcommands are in their containers' Sub.
func (t *Table) Rows() []*Row { return t.rows }

// Len returns the number of rows, including subcommands.
func (t *Table) Len() int { return len(t.all) }

// At returns the row with the given [Row.Index].
func (t *Table) At(index int) *Row { return t.all[index] }

// Lookup returns the command or subcommand that args name, ignoring case, or nil. args must not be empty. Lookup does
// not check the arity, and does not allocate. It goes by the original names: a client's call needs [Table.Resolve].
func (t *Table) Lookup(args [][]byte) *Row { return t.index.lookup(args) }

// LookupInternal is like Lookup, but also finds node-to-node commands, such as encoded transactions.
func (t *Table) LookupInternal(args [][]byte) *Row { return t.internal.lookup(args) }

func (x *index) lookup(args [][]byte) *Row {
	r := x.find(args[0])
	if r == nil || len(r.Sub) == 0 || len(args) == 1 {
		return r
	}
	return r.subs.find(args[1])
}

// LookupName finds a row by its [Row.FullName], such as "config|get", ignoring case.
func (t *Table) LookupName(name string) *Row {
	name, sub, has := strings.Cut(name, "|")
	r := t.index.find([]byte(name))
	if r == nil || !has {
		return r
	}
	return r.subs.find([]byte(sub))
}

// CheckError returns Redis's error text, without '-', for an unknown command or a wrong arity, or "".
func (t *Table) CheckError(args [][]byte) string {
	switch r := t.Lookup(args); {
	case r == nil:
		return t.UnknownError(args)
	case !r.ArityOK(len(args)):
		return "ERR wrong number of arguments for '" + r.fullName + "' command"
	}
	return ""
}

// UnknownError returns Redis's error text for a call for which [Table.Resolve] finds no command.
func (t *Table) UnknownError(args [][]byte) string {
	if len(args) > 1 && t.client.find(args[0]) != nil {
		return OneLine(fmt.Sprintf("ERR unknown subcommand '%s'. Try %s HELP.",
			clip(args[1], previewMax), strings.ToUpper(CString(args[0]))))
	}
	var preview []byte
	for i := 1; i < len(args) && len(preview) < previewMax; i++ {
		preview = fmt.Appendf(preview, "'%s' ", clip(args[i], previewMax-len(preview)))
	}
	return OneLine(fmt.Sprintf("ERR unknown command '%s', with args beginning with: %s", clip(args[0], previewMax), preview))
}

// previewMax limits the bytes that an error quotes of the command name, and of all arguments together.
const previewMax = 128

func clip(b []byte, most int) string { return CString(b[:min(len(b), most)]) }

// OneLine replaces CR and LF with spaces, so that client input cannot break the framing of an error reply.
func OneLine(s string) string { return lineEnds.Replace(s) }

var lineEnds = strings.NewReplacer("\r", " ", "\n", " ")

// index finds rows by name. It is an open-addressing hash table, at most a quarter full. Names of up to 8 letters,
// which include nearly all hot commands, are case-folded, hashed and compared as one machine word.
type index struct {
	cells []cell // the length is a power of two
	shift uint
}

type cell struct {
	head    uint64 // the first 8 bytes of the name, zero padded
	row     *Row
	letters bool // the name is at most 8 letters, so comparing head is enough
}

const foldCase = 0x2020202020202020

func newIndex(rows []*Row) index {
	size := 1 << bits.Len(uint(len(rows)*4))
	x := index{cells: make([]cell, size), shift: uint(64 - bits.TrailingZeros(uint(size)))}
	for _, r := range rows {
		if x.find([]byte(r.Name)) != nil {
			panic("the command table has two rows named " + r.Name)
		}
		head := nameHead([]byte(r.Name))
		i := nameHash(head, len(r.Name)) >> x.shift
		for x.cells[i].row != nil {
			i = (i + 1) % uint64(size)
		}
		letters := len(r.Name) <= 8 && strings.Trim(r.Name, "abcdefghijklmnopqrstuvwxyz") == ""
		x.cells[i] = cell{head: head, row: r, letters: letters}
	}
	return x
}

// nameHead packs the first 8 bytes of a name into a word, and sets bit 5 of each to lower-case the letters.
func nameHead(name []byte) uint64 {
	n := len(name)
	switch {
	case n >= 8:
		return binary.LittleEndian.Uint64(name) | foldCase
	case n >= 4: // two 4-byte loads, which may overlap
		lo, hi := binary.LittleEndian.Uint32(name), binary.LittleEndian.Uint32(name[n-4:])
		return uint64(lo) | uint64(hi)<<(8*(n-4)&63) | foldCase>>((64-8*n)&63)
	case n > 0: // the first, the middle and the last byte, which may be the same
		w := uint64(name[0]) | uint64(name[n/2])<<(8*(n/2)&63) | uint64(name[n-1])<<(8*(n-1)&63)
		return w | foldCase>>((64-8*n)&63)
	}
	return 0
}

// nameHash is Fibonacci hashing. It mixes in the length to separate names with a common prefix.
func nameHash(head uint64, n int) uint64 { return (head + uint64(n)) * 0x9E3779B97F4A7C15 }

func (x *index) find(name []byte) *Row {
	if len(x.cells) == 0 {
		return nil
	}
	head := nameHead(name)
	for i := nameHash(head, len(name)) >> x.shift; ; i = (i + 1) & uint64(len(x.cells)-1) {
		c := &x.cells[i&uint64(len(x.cells)-1)]
		switch {
		case c.row == nil:
			return nil
		case c.head != head || len(c.row.Name) != len(name):
		case c.letters || equalFold(name, c.row.Name):
			return c.row
		}
	}
}

// equalFold compares b to s, ignoring ASCII case. s must be lower case and as long as b.
func equalFold(b []byte, s string) bool {
	for i := range b {
		c := b[i]
		if c >= 'A' && c <= 'Z' {
			c |= 0x20
		}
		if c != s[i] {
			return false
		}
	}
	return true
}

// Preview is the beginning of an argument, as an error reply quotes it.
func Preview(arg []byte) string { return OneLine(clip(arg, previewMax)) }
