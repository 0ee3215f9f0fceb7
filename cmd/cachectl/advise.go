package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/humanize"
)

type adviseCmd struct{ watchFlags }

func (*adviseCmd) Help() string {
	return `Which limit is nearest, when it is reached at the present growth, and what to do. Each piece
of advice names the figures behind it. Nodes must have run for 20 seconds to see growth. The
exit code is 0 whatever the advice is.

    cachectl advise -o json | jq '.advice[] | select(.severity != "info")'`
}

func (*adviseCmd) Run(e *env) error {
	a, err := fetchView(e, (*client.Conn).Advise)
	if err != nil {
		return err
	}
	return e.print(a.Raw, func() {
		const column = len("critical  ")
		indent := strings.Repeat(" ", column)
		for _, one := range a.Advice {
			c := map[string]colour{"critical": red, "warning": yellow, "info": cyan}[one.Severity]
			fmt.Fprintf(e.stdout, "%s%s\n", e.paint(c, fmt.Sprintf("%-*s", column, one.Severity)), e.paragraph(column, one.Title))
			for _, figure := range one.Figures {
				fmt.Fprintf(e.stdout, "%s- %s\n", indent, e.paragraph(column+len("- "), figure))
			}
			fmt.Fprintf(e.stdout, "%s%s\n\n", indent, e.paragraph(column, one.Action))
		}
		if len(a.Advice) == 0 {
			fmt.Fprintf(e.stdout, "%s\n\n", e.paint(green, "Nothing needs to be done."))
		}
		fmt.Fprintln(e.stdout, "Limits, the nearest first:")
		for _, l := range a.Limits {
			text := l.Text + " at " + l.Node
			if l.ReachedSeconds > 0 {
				text += ", reached in about " + humanize.Duration(time.Duration(l.ReachedSeconds)*time.Second)
			}
			head := fmt.Sprintf("  %-9s %4s  ", plain(l.Resource), humanize.Percent(l.Share))
			fmt.Fprintln(e.stdout, head+e.paragraph(len(head), text))
		}
		e.showMissing(a.Missing)
	})
}

// viewTimeout allows for several rounds of RPCs between the nodes, some of which may time out.
const viewTimeout = 15 * time.Second

// fetchView fetches a cluster-wide view, and explains the error if the server does not support it.
func fetchView[V any](e *env, ask func(*client.Conn, context.Context) (V, error)) (view V, err error) {
	err = e.withConnTimeout(e.ctx, viewTimeout, func(ctx context.Context, c *client.Conn) error {
		view, err = ask(c, ctx)
		return err
	})
	if refused := (*client.ServerError)(nil); errors.As(err, &refused) && strings.HasPrefix(refused.Text, "ERR unknown ") {
		err = fmt.Errorf("%s is too old for this command, or is no node of ringcache: %w", e.addr, err)
	}
	return view, err
}

// showMissing lists the nodes that are missing from a view.
func (e *env) showMissing(missing []client.Silent) {
	if len(missing) > 0 {
		fmt.Fprintln(e.stdout)
	}
	for _, m := range missing {
		fmt.Fprintln(e.stdout, e.paint(red, m.Node+" is missing: "+m.Error))
	}
}
