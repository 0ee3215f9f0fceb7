package admin

import (
	"cmp"
	"strings"

	"github.com/ringcache/ringcache/server/internal/command"
)

// commandDocs implements COMMAND DOCS [name ...]. Unknown names are skipped.
func commandDocs(c *command.Ctx) {
	rows := c.Table.EnabledRows()
	if names := c.Args[2:]; len(names) > 0 {
		rows = make([]*command.Row, 0, len(names))
		for _, name := range names {
			if r := c.Table.ResolveName(string(name)); r != nil {
				rows = append(rows, r)
			}
		}
	}
	start := len(c.Out.B)
	c.Out.Map(len(rows))
	describeRows(c, rows, start, writeDocs)
}

// writeDocs writes r's name and documentation map. As in Redis, empty fields are omitted.
func writeDocs(c *command.Ctx, r *command.Row) {
	w := &c.Out
	var docFlags []string
	if r.Deprecated.Since != "" {
		docFlags = append(docFlags, "deprecated")
	}
	if r.Has(command.SysCmd) {
		docFlags = append(docFlags, "syscmd")
	}
	w.BulkString(r.FullName())
	w.Map(2 + command.CountTrue(r.Since != "", r.Complexity != "", len(docFlags) > 0, r.Deprecated.Since != "", r.Deprecated.By != "",
		len(r.History) > 0, len(r.Params) > 0, len(r.Sub) > 0))
	writeDocField(c, "summary", r.Summary)
	writeDocField(c, "since", r.Since)
	writeDocField(c, "group", r.Group)
	writeDocField(c, "complexity", r.Complexity)
	if len(docFlags) > 0 {
		w.BulkString("doc_flags")
		writeStatusSet(c, docFlags, "")
	}
	writeDocField(c, "deprecated_since", r.Deprecated.Since)
	writeDocField(c, "replaced_by", r.Deprecated.By)
	if len(r.History) > 0 {
		w.BulkString("history")
		w.Set(len(r.History))
		for _, h := range r.History {
			w.Array(2)
			w.BulkString(h[0])
			w.BulkString(h[1])
		}
	}
	if len(r.Params) > 0 {
		w.BulkString("arguments")
		writeParams(c, r.Params)
	}
	if len(r.Sub) > 0 {
		w.BulkString("subcommands")
		w.Map(len(r.Sub))
		for _, s := range r.Sub {
			writeDocs(c, s)
		}
	}
}

func writeParams(c *command.Ctx, params []command.Param) {
	w := &c.Out
	w.Array(len(params))
	for i := range params {
		p := &params[i]
		isKey := p.Type == command.TypeKey || p.Type == command.TypePattern && p.Spec > 0
		flagged := p.Optional || p.Multiple || p.MultipleToken
		isWord := p.Type != command.TypeOneOf && p.Type != command.TypeBlock
		w.Map(2 + command.CountTrue(isWord, isKey, p.Token != "", p.Summary != "", p.Since != "", p.DeprecatedSince != "", flagged, len(p.Sub) > 0))
		writeDocField(c, "name", p.Name)
		writeDocField(c, "type", string(p.Type))
		if isWord {
			writeDocField(c, "display_text", cmp.Or(p.Display, p.Name))
		}
		if isKey {
			writePair(c, "key_spec_index", p.Spec)
		}
		if p.Token != "" {
			w.BulkString("token")
			w.BulkString(strings.Trim(p.Token, `"`)) // MIGRATE has the token ""
		}
		writeDocField(c, "summary", p.Summary)
		writeDocField(c, "since", p.Since)
		writeDocField(c, "deprecated_since", p.DeprecatedSince)
		if flagged {
			w.BulkString("flags")
			var flags []string
			if p.Optional {
				flags = append(flags, "optional")
			}
			if p.Multiple {
				flags = append(flags, "multiple")
			}
			if p.MultipleToken {
				flags = append(flags, "multiple_token")
			}
			writeStatusSet(c, flags, "")
		}
		if len(p.Sub) > 0 {
			w.BulkString("arguments")
			writeParams(c, p.Sub)
		}
	}
}

// writeDocField writes a name and its value, unless the value is empty.
func writeDocField(c *command.Ctx, name, value string) {
	if value != "" {
		c.Out.BulkString(name)
		c.Out.BulkString(value)
	}
}
