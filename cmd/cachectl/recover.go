package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/ringcache/ringcache/client"
)

// recoverTimeout bounds one recovery request, during which the node waits for the unreachable nodes.
const recoverTimeout = 20 * time.Second

type recoverCmd struct {
	DryRun   bool `help:"Show what would be kept and lost, without changing anything."`
	UseStale bool `help:"Roll slots back to their newest stale copy instead of emptying them."`
	Yes      bool `help:"Skip the confirmation prompt."`
}

func (*recoverCmd) Help() string {
	return `A cluster without a quorum serves no keys until enough nodes return. If they are permanently lost, run this command against a
surviving node. The nodes that it can reach form a new cluster with the data in their memory or journals. Slots that none of them
holds restart empty. The command shows the loss and asks for confirmation first; -o json lists all lost slots.

Make sure that the missing nodes are stopped, not just unreachable, or you will have two clusters (split brain). If an excluded node
returns, it is refused; if it was started with --join, it joins as a new, empty node. A two-node cluster needs this command only
after losing the node that "cachectl status" warns about.

Slots can also wait in a cluster that has a quorum: their nodes are down, or their journals are damaged. This
command then gives up on the missing copies. Each slot goes on with its newest remaining copy, or restarts empty. No node is excluded.

A replica that is out of sync may still have a stale copy of a lost slot. With --use-stale, the slot goes on with the newest such
copy. It lacks the later writes, so deleted keys can return, and transactions can be incomplete.

    cachectl -a 127.0.0.1:7001 recover --dry-run
    cachectl -a 127.0.0.1:7001 recover`
}

// Run shows the plan, asks for confirmation, and executes it.
func (r *recoverCmd) Run(e *env) error {
	var plan *client.Recovery
	err := e.change(recoverTimeout, func(ctx context.Context, c *client.Conn) (err error) {
		plan, err = c.PlanRecovery(ctx)
		return err
	})
	if err != nil {
		return err
	}
	if r.UseStale {
		if plan = plan.WithStale; plan == nil {
			return errors.New("a node runs a version that does not support --use-stale; nothing was changed")
		}
	}
	if r.DryRun {
		return e.print(plan.Raw, func() { e.showRecovery(plan) })
	}
	if e.json && !r.Yes {
		return errors.New("-o json cannot prompt for confirmation; review the plan with --dry-run, then add --yes")
	}
	if !e.json {
		e.showRecovery(plan)
	}
	question := "\nThe unreachable nodes and their data will be excluded permanently.\nType yes to confirm that they are stopped: "
	if plan.Waiting > 0 {
		question = "\nWhat unreachable nodes have of these slots will be discarded when they return.\nType yes to accept the loss: "
	}
	if !r.Yes {
		if err := e.confirm(question); err != nil {
			return err
		}
	}
	err = e.change(recoverTimeout, func(ctx context.Context, c *client.Conn) (err error) {
		plan, err = c.Recover(ctx, plan.Plan)
		return err
	})
	if err != nil {
		return err
	}
	return e.print(plan.Raw, func() {
		if plan.Waiting > 0 {
			fmt.Fprintf(e.stdout, "\n%d slots no longer wait; run `cachectl wait`\n", plan.Waiting)
			return
		}
		fmt.Fprintf(e.stdout, "\nthe surviving nodes are forming cluster %s; run `cachectl wait`\n", plain(plan.Cluster))
	})
}

// showRecovery prints the surviving nodes and the lost slots.
func (e *env) showRecovery(r *client.Recovery) {
	slices.SortStableFunc(r.Nodes, func(a, b client.RecoveryNode) int { return compareAddrs(a.Addr, b.Addr) })
	answer := 0
	rows := make([][]any, len(r.Nodes))
	for i, n := range r.Nodes {
		state := "exclude"
		switch {
		case r.Waiting > 0 && !n.Answers:
			state = "skip"
		case n.Restoring:
			state = "keep-journal"
		case n.Empty:
			state = "keep-empty"
		case n.Answers:
			state = "keep"
		}
		if n.Answers {
			answer++
		}
		rows[i] = []any{n.Addr, state, timeText(n.Since), n.PrimarySlots}
	}
	fmt.Fprintf(e.stdout, "nodes   %d of %d reachable\nslots   %d kept, %d lost", answer, len(r.Nodes), client.TotalSlots-r.Lost, r.Lost)
	if r.Lost > 0 && r.Stale > 0 {
		fmt.Fprintf(e.stdout, ": %s\nkeys    unknown: the lost slots include those that never had keys", fewRanges(r.Where))
	} else if r.Lost > 0 {
		fmt.Fprintf(e.stdout, ": %s\nkeys    about %.3g%% lost, if keys are spread evenly over the slots", fewRanges(r.Where), 100*float64(r.Lost)/client.TotalSlots)
	}
	if r.Salvaged > 0 {
		fmt.Fprintf(e.stdout, "\ndamage  %d kept slots may lack writes: %s", r.Salvaged, fewRanges(r.SalvagedWhere))
	}
	if r.Stale > 0 {
		fmt.Fprintf(e.stdout, "\nstale   %d of them roll back to a stale copy", r.Stale)
	} else if r.WithStale != nil && r.WithStale.Stale > 0 {
		fmt.Fprintf(e.stdout, "\nstale   %d slots have stale copies, which this plan discards; --use-stale keeps them", r.WithStale.Stale)
	}
	fmt.Fprint(e.stdout, "\n\n")
	e.table([]any{"node", "action", "data-as-of", "primary"}, rows)
}

// fewRanges abbreviates a list like "5,7-9".
func fewRanges(list string) string {
	return few(strings.Fields(strings.ReplaceAll(plain(list), ",", " ")))
}

// confirm returns nil if the user types "yes" on a terminal.
func (e *env) confirm(question string) error {
	if !term.IsTerminal(int(os.Stdin.Fd())) {
		return errors.New("cannot prompt for confirmation without a terminal; add --yes to proceed")
	}
	fmt.Fprint(os.Stderr, question)
	said := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(os.Stdin).ReadString('\n') // EOF counts as no
		said <- line
	}()
	select {
	case <-e.ctx.Done():
		return e.ctx.Err()
	case line := <-said:
		if strings.TrimSpace(line) != "yes" {
			return errors.New("not confirmed; nothing was changed")
		}
	}
	return nil
}
