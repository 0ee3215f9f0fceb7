package command

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

//go:generate go test -run ^TestDocsAreCurrent$ . -update

const docsHead = `# Commands

<!-- Generated from the command table by go generate ./server/internal/command; do not edit. -->

You can send any of these commands to any node, and its keys may be in different slots. Commands behave as on a single Redis 7.2
server. *Notes in italics* give details specific to ringcache; [compatibility](../compatibility.md) and [edge cases](../README.md#edge-cases) cover
the other differences. Commands that are not listed return an "unknown command" or "unknown subcommand" error.

In the syntax, square brackets mark optional arguments, angle brackets enclose a choice, and "..." repeats the preceding item.

**Since** is the Redis version that introduced the command, or the ringcache version for commands that Redis does not have.
For JSON and Bloom filters, it is the version of the module.

**Scope** says which nodes a command acts on or reports on. It can depend on the port: ordinary clients use a node's client port,
and cluster-aware clients are directed to its shard port (see [concepts](../concepts.md#two-client-ports)).

| Scope | Meaning |
|---|---|
| key | The primary of the key or slot. The connected node forwards the command if necessary. |
| atomic | The primaries of all the keys. The command is atomic, even across nodes (see [guarantees](../guarantees.md)). |
| split | Each primary handles its own keys, and the replies are merged. Outside transactions and scripts, it is not atomic across slots, unless [atomic-multikey](../guarantees.md#atomicity-and-isolation) covers it. |
| fetch | The connected node reads each value from its primary and computes the reply. The reads are not a snapshot across nodes. |
| blocking | The primaries of all the keys. When the command may block, keys on different nodes are checked one at a time. |
| local | Only the connected node, or only your connection. |
| all nodes | On the client port, every node, with one merged reply. On the shard port, only the connected node. |
| cluster | The whole cluster, on either port. |
| varies | See the subcommands. |

There are three exceptions. Subscribers on the shard port get keyspace notifications from that node only. In a transaction or script,
DBSIZE, KEYS and SCAN cover the whole cluster on either port. In a script, SLOWLOG and INFO cover only the node that runs it.
`

// groupTitles has the headings that are not just the capitalized group name.
var groupTitles = map[string]string{"generic": "Keys", "hyperloglog": "HyperLogLog", "pubsub": "Pub/sub", "sorted-set": "Sorted set"}

// GenerateDocs writes docs/reference/commands.md: the commands of t by group, with syntax, version, scope and notes.
func GenerateDocs(w io.Writer, t *Table) error {
	byTitle := map[string][]*Row{}
	for i := range t.Len() {
		if r := t.At(i); len(r.Sub) == 0 || r.Fn != nil || r.Note != "" {
			title := cmp.Or(groupTitles[r.Group], Upper(r.Group[:1])+r.Group[1:])
			if r.valueType != nil {
				title = r.valueType.Title
			}
			byTitle[title] = append(byTitle[title], r)
		}
	}
	b := bufio.NewWriter(w)
	_, _ = b.WriteString(docsHead) // a bufio.Writer keeps its first error for Flush
	for _, title := range slices.Sorted(maps.Keys(byTitle)) {
		fmt.Fprintf(b, "\n## %s\n\n| Command | Since | Scope | Description |\n|---|---|---|---|\n", title)
		rows := byTitle[title]
		slices.SortFunc(rows, func(x, y *Row) int { return cmp.Compare(x.fullName, y.fullName) })
		for _, r := range rows {
			writeDocsRow(b, r)
		}
	}
	return b.Flush()
}

func writeDocsRow(b *bufio.Writer, r *Row) {
	text := strings.TrimSuffix(r.Summary, ".") + "."
	if r.Note != "" {
		text += " *" + strings.TrimSuffix(r.Note, ".") + ".*"
	}
	since := r.Since
	if r.Has(Extension) {
		since = "ringcache " + since
	}
	cell := func(s string) string { return strings.ReplaceAll(s, "|", `\|`) }
	fmt.Fprintf(b, "| `%s` | %s | %s | %s |\n", cell(r.Syntax()), since, r.scopeLabel(), cell(text))
}

// scopeLabel returns the row's entry in the Scope column. Route alone does not determine it: a Local handler may
// contact other nodes.
func (r *Row) scopeLabel() string {
	switch {
	case len(r.Sub) > 0 && r.Fn == nil:
		return "varies"
	case r.Has(PerShard), r.Has(AllNodes):
		return "all nodes"
	case r.Route == AllPrimaries, r.Has(ClusterWide):
		return "cluster"
	case r.Op == OpExec:
		return "atomic"
	case r.SlotArg != nil, r.OneKey():
		return "key"
	case r.Route == Local:
		return "local"
	case r.Split == SplitKeys, r.Split == SplitPairs:
		return "split"
	case r.Split == SplitGet:
		return "fetch"
	case r.Has(Blocking):
		return "blocking"
	default:
		return "atomic"
	}
}

// Syntax is the row's syntax in one line: "SET key value [NX | XX] [GET] ...".
func (r *Row) Syntax() string {
	s := Upper(strings.ReplaceAll(r.fullName, "|", " "))
	if len(r.Sub) > 0 && r.Fn == nil {
		return s + " subcommand [argument ...]"
	}
	if len(r.Params) > 0 {
		s += " " + joinSyntax(r.Params, " ")
	}
	return s
}

func joinSyntax(params []Param, sep string) string {
	parts := make([]string, len(params))
	for i := range params {
		parts[i] = params[i].syntax(sep != " ")
	}
	return strings.Join(parts, sep)
}

// syntax is one parameter's syntax; in a choice, the choice's own brackets are enough.
func (p *Param) syntax(inChoice bool) string {
	var s string
	switch p.Type {
	case TypePureToken:
		s = p.Token
	case TypeOneOf:
		s = joinSyntax(p.Sub, " | ")
		if p.Token != "" || p.Multiple || !p.Optional && !inChoice {
			s = "<" + s + ">"
		}
	case TypeBlock:
		s = joinSyntax(p.Sub, " ")
	default:
		s = cmp.Or(p.Display, p.Name)
	}
	if p.Token != "" && p.Type != TypePureToken {
		s = p.Token + " " + s
	}
	if p.Multiple && p.Type == TypeOneOf {
		s += " ..." // too long to spell out twice
	} else if p.Multiple {
		again := s
		if p.Token != "" && !p.MultipleToken {
			again = strings.TrimPrefix(s, p.Token+" ")
		}
		s += " [" + again + " ...]"
	}
	if p.Optional && !inChoice {
		s = "[" + s + "]"
	}
	return s
}
