package command

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"strings"
)

//go:generate go test -run ^TestDocsAreCurrent$ . -update

const docsHead = `# Commands

<!-- Generated from the command table by go generate ./server/internal/command; do not edit. -->

Every command works at every node, and replies as a single Redis would. *Notes in italics* say what differs. [What differs from
Redis](../differences.md) has more on that.

"Since" is the version of Redis that had the command first, or that of ringcache for commands that only exist here. "Over several
nodes" says who runs the command. The *owner* of a key is the node that is primary of its slot.

| word | meaning |
|---|---|
| here | the node that you ask; the reply is about this node, unless a note says otherwise |
| owner | the owner of the key, or of the slot that you name |
| together | the owners of the keys. All of it is done or nothing, and nobody sees a part. |
| split | each owner runs its part, and you get one reply |
| fetched | the node that you ask, with values that it gets from their owners |
| cluster-wide | all primaries, and you get one reply |
| shared | all primaries, and you get one reply. At a shard port, to which cluster-aware clients are sent, only that node. |

What is not listed here does not exist. It is answered as Redis answers an unknown command.
`

// GenerateDocs writes docs/reference/commands.md: the commands of t by group, with syntax, version, behaviour over
// several nodes and what differs from Redis.
func GenerateDocs(w io.Writer, t *Table) error {
	b := bufio.NewWriter(w)
	_, _ = b.WriteString(docsHead) // a bufio.Writer keeps its first error for Flush
	for _, group := range Groups {
		titled := false
		for i := range t.Len() {
			r := t.At(i)
			if r.Group != group || len(r.Sub) > 0 && r.Fn == nil && r.Note == "" {
				continue
			}
			if !titled {
				titled = true
				fmt.Fprintf(b, "\n## %s%s\n\n| command | since | over several nodes | what it does |\n|---|---|---|---|\n",
					strings.ToUpper(group[:1]), group[1:])
			}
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
	where := ""
	if r.Fn != nil || r.PartFn != nil {
		where = r.routingLabel()
	}
	cell := func(s string) string { return strings.ReplaceAll(s, "|", `\|`) }
	fmt.Fprintf(b, "| `%s` | %s | %s | %s |\n", cell(r.Syntax()), r.Since, where, cell(text))
}

// routingLabel returns the row's entry in the column that says which nodes run it.
func (r *Row) routingLabel() string {
	switch {
	case r.Has(PerShard):
		return "shared"
	case r.Route == AllPrimaries:
		return "cluster-wide"
	case r.SlotArg != nil:
		return "owner"
	case r.Route == Local:
		return "here"
	case r.Split == SplitKeys || r.Split == SplitPairs:
		return "split"
	case r.Split == SplitGet:
		return "fetched"
	case r.OneKey():
		return "owner"
	default:
		return "together"
	}
}

// Syntax is the row's syntax in one line: "SET key value [NX | XX] [GET] ...".
func (r *Row) Syntax() string {
	s := upper(strings.ReplaceAll(r.fullName, "|", " "))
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
	if p.Multiple {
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
