package command

import "strings"

// Container attaches subs and a HELP subcommand to r. Each gets r's group, the categories acl and, if it has no keys,
// the route Local. HELP is generated from subs if help is nil. Otherwise help is its text, without the common header
// and footer, for replies that must equal Redis's.
func Container(r *Row, acl, help []string, subs []*Row) *Row {
	if help == nil {
		help = helpLines(subs)
	}
	subs = append(subs, &Row{
		Name: "help", Arity: 2, Flags: Loading | Stale, Since: "5.0.0", Complexity: "O(1)",
		Summary: "Lists the subcommands.",
		Fn:      func(c *Ctx) { replyHelp(c, Upper(r.Name), help) },
	})
	for _, s := range subs {
		s.Group = r.Group
		s.ACL = append(s.ACL, acl...)
		if s.FirstKey == 0 && s.Keys == nil {
			s.Route = Local
		}
	}
	r.Sub, r.Route = subs, Local
	return r
}

// helpLines returns the syntax and the summary of each subcommand.
func helpLines(subs []*Row) []string {
	lines := make([]string, 0, 2*len(subs))
	for _, s := range subs {
		syntax := strings.TrimSpace(Upper(s.Name) + " " + joinSyntax(s.Params, " "))
		lines = append(lines, syntax, "    "+strings.ReplaceAll(s.Summary, "`", ""))
	}
	return lines
}

// HelpSince sets the Redis version that introduced the container's HELP subcommand.
func HelpSince(r *Row, since string) *Row {
	r.Sub[len(r.Sub)-1].Since = since
	return r
}

// ReplyOKOrError replies with err's text, or with OK if err is nil.
func ReplyOKOrError(c *Ctx, err error) {
	if err != nil {
		c.Out.Error(err.Error())
		return
	}
	c.Out.OK()
}

// Upper is strings.ToUpper for the ASCII names of commands.
func Upper(s string) string {
	b := []byte(s)
	for i, ch := range b {
		if 'a' <= ch && ch <= 'z' {
			b[i] = ch - 'a' + 'A'
		}
	}
	return string(b)
}

// ReplySubcommandSyntax replies with Redis's generic syntax error for subcommands.
func ReplySubcommandSyntax(c *Ctx) {
	c.Out.Error("ERR unknown subcommand or wrong number of arguments for '" + clip(c.Args[1], previewMax) + "'. Try " +
		Upper(CString(c.Args[0])) + " HELP.")
}
