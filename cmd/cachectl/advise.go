package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/humanize"
)

type adviseCmd struct{ watchFlags }

func (*adviseCmd) Help() string {
	return `Reports hot keys, uneven load, slow nodes, and the limits (memory, CPU, connections) that the cluster is approaching. Each
recommendation lists the measurements behind it. Forecasts need 20 seconds of uptime. The exit code is 0 regardless of the advice.

If the cluster evicts keys at maxmemory, it also forecasts the hit rate at half, twice and four times the memory.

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
			fmt.Fprintf(e.stdout, "%s\n\n", e.paint(green, "No action needed."))
		}
		fmt.Fprintln(e.stdout, "Resource limits, closest first:")
		for _, l := range a.Limits {
			text := l.Text + " on " + l.Node
			if l.ReachedSeconds > 0 {
				text += ", reached in about " + humanize.Duration(time.Duration(l.ReachedSeconds)*time.Second)
			}
			head := fmt.Sprintf("  %-7s %4s  ", plain(strings.Replace(l.Resource, "processor", "CPU", 1)), humanize.Percent(l.Share))
			fmt.Fprintln(e.stdout, head+e.paragraph(len(head), text))
		}
		e.showForecast(a.Forecast)
		e.showMissing(a.Missing)
	})
}

// showForecast prints the hit-rate forecast, if the node knows of one.
func (e *env) showForecast(f *client.Forecast) {
	if f == nil {
		return
	}
	if len(f.Points) == 0 {
		fmt.Fprintf(e.stdout, "\n%s\n", e.paragraph(0, "No hit rate forecast. "+f.Text))
		return
	}
	fmt.Fprintf(e.stdout, "\nHit rate by memory, forecast from the last %s:\n", humanize.Duration(time.Duration(f.WindowSeconds)*time.Second))
	for _, p := range f.Points {
		size, note := fmt.Sprintf("%gx", p.Factor), ""
		if p.Factor == 1 {
			size = "now"
		}
		if p.AtLeast {
			note = " or more"
		}
		fmt.Fprintf(e.stdout, "  %-4s %7s  %5.1f%%%s\n", size, humanize.Bytes(p.MemoryBytes), 100*p.HitRate, note)
	}
}
