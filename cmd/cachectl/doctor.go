package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ringcache/ringcache/client"
)

type doctorCmd struct{ watchFlags }

func (*doctorCmd) Help() string {
	return `Checks every node's open file limit, vm.overcommit_memory, clock, version, memory, grace period, disk, journal and password, the links between
nodes, and that replicas and voters are spread over zones and machines. A "problem" needs action and makes the exit code 1.
A "note" is informational.

    cachectl doctor -o json | jq '.findings[] | select(.result != "ok")'`
}

// Run prints the findings, and fails if any is a problem.
func (*doctorCmd) Run(e *env) error {
	d, err := fetchView(e, (*client.Conn).Doctor)
	if err != nil {
		return err
	}
	problems := 0
	for _, f := range d.Findings {
		if f.Result == "problem" {
			problems++
		}
	}
	err = e.print(d.Raw, func() {
		const column = len("problem  open-files  ")
		for _, f := range d.Findings {
			text := f.Text
			if len(f.Nodes) > 0 {
				text = few(f.Nodes) + ": " + text
			}
			c := map[string]colour{"problem": red, "note": yellow, "ok": green}[f.Result]
			fmt.Fprintf(e.stdout, "%s  %-10s  %s\n", e.paint(c, fmt.Sprintf("%-7s", f.Result)), plain(f.Check), e.paragraph(column, text))
			if f.Action != "" {
				fmt.Fprintln(e.stdout, strings.Repeat(" ", column)+e.paragraph(column, f.Action))
			}
		}
	})
	switch {
	case err != nil || problems == 0:
		return err
	case problems == 1:
		return errors.New("1 problem needs action")
	}
	return fmt.Errorf("%d problems need action", problems)
}
