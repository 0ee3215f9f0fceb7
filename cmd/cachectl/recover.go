package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/ringcache/ringcache/client"
)

// recoverTimeout bounds one recovery request, during which the node waits for the unreachable nodes.
const recoverTimeout = 20 * time.Second

// maxLostText truncates the printed list of lost slots, which may have thousands of ranges.
const maxLostText = 400

type recoverCmd struct {
	DryRun bool `help:"Only show what would be kept and what would be lost."`
	Yes    bool `help:"Do not ask: for scripts."`
}

func (*recoverCmd) Help() string {
	return `A cluster that has lost the majority of its nodes serves nothing until they are back. If they are gone for good, ask a node that
is left: those that answer go on as a new cluster, with what they have in memory. Before, it is shown which slots nobody has any more.

Make sure that the others are off, and not only unreachable from here, or there will be two clusters. They are given up: when they
come back they are refused, or join as new, empty nodes if they were started with --join. Of two nodes, the cluster survives the
loss of one by itself, and of the other with this.

    cachectl -a 127.0.0.1:7001 recover --dry-run
    cachectl -a 127.0.0.1:7001 recover`
}

// Run shows the plan, asks for confirmation, and executes it.
func (r *recoverCmd) Run(e *env) error {
	var plan *client.Recovery
	err := e.withConnTimeout(e.ctx, recoverTimeout, func(ctx context.Context, c *client.Conn) (err error) {
		plan, err = c.PlanRecovery(ctx)
		return err
	})
	if err != nil {
		return err
	}
	if r.DryRun {
		return e.print(plan.Raw, func() { e.showRecovery(plan) })
	}
	if e.json && !r.Yes {
		return errors.New("with -o json nobody is asked: look at --dry-run, and then give --yes")
	}
	if !e.json {
		e.showRecovery(plan)
	}
	if !r.Yes {
		if err := e.confirm("\nThe nodes that do not answer are given up for good, with all that they have. Are they off? Type yes: "); err != nil {
			return err
		}
	}
	err = e.withConnTimeout(e.ctx, recoverTimeout, func(ctx context.Context, c *client.Conn) (err error) {
		plan, err = c.Recover(ctx, plan.Plan)
		return err
	})
	if err != nil {
		return err
	}
	return e.print(plan.Raw, func() {
		fmt.Fprintf(e.stdout, "\nthe nodes that answer go on as cluster %s: cachectl wait\n", plan.Cluster)
	})
}

// showRecovery prints the surviving nodes and the lost slots.
func (e *env) showRecovery(r *client.Recovery) {
	answer := 0
	rows := make([][]any, len(r.Nodes))
	for i, n := range r.Nodes {
		state, since := "given up", "-"
		switch {
		case n.Empty:
			state = "goes on, empty"
		case n.Answers:
			state = "goes on"
		}
		if n.Answers {
			answer++
		}
		if n.Since != 0 {
			since = time.UnixMilli(n.Since).UTC().Format(time.RFC3339)
		}
		rows[i] = []any{n.Addr, state, since, n.PrimarySlots}
	}
	fmt.Fprintf(e.stdout, "nodes   %d of %d answer\nslots   %d kept, %d lost", answer, len(r.Nodes), client.TotalSlots-r.Lost, r.Lost)
	if text := r.Where; len(text) > maxLostText {
		fmt.Fprintf(e.stdout, ": %s... (all of them with -o json)", text[:strings.LastIndexByte(text[:maxLostText], ',')+1])
	} else if r.Lost > 0 {
		fmt.Fprintf(e.stdout, ": %s", text)
	}
	fmt.Fprint(e.stdout, "\n\n")
	e.table([]any{"node", "what becomes of it", "in touch until", "primary"}, rows)
}

// confirm returns nil if the user types "yes" on a terminal.
func (e *env) confirm(question string) error {
	if !term.IsTerminal(int(os.Stdin.Fd())) {
		return errors.New("nobody is there to be asked: --yes goes on without")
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
			return errors.New("nothing is done")
		}
	}
	return nil
}
