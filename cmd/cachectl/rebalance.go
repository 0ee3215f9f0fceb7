package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/progress"
)

type rebalanceCmd struct {
	Start  rebalanceStartCmd  `cmd:"" default:"withargs" help:"Start a rebalance. This is the default subcommand."`
	Status rebalanceStatusCmd `cmd:"" help:"Show the progress of the current or last rebalance."`
	Cancel rebalanceCancelCmd `cmd:"" help:"Stop the rebalance. Slots that have moved are not moved back."`
}

func (*rebalanceCmd) Help() string {
	return `Moves as few slots as possible to load each node in proportion to its weight. Run it after adding a node, or when a node has
returned from a crash. Clients are served throughout, and the rebalance continues if cachectl exits or a node fails.

The plan shows each node's share before and after. RECEIVES is the data that is copied to the node.

    cachectl rebalance --dry-run
    cachectl rebalance --wait --rate 50
    cachectl rebalance status
    cachectl rebalance cancel`
}

type rebalanceStartCmd struct {
	DryRun  bool          `help:"Show the plan without moving anything."`
	Wait    bool          `help:"Show progress until the rebalance ends."`
	Rate    rate          `placeholder:"MB/s" help:"Limit on the data that each node sends per second, in MB or as a size such as 500KB. Default: unlimited."`
	Timeout time.Duration `default:"0s" help:"Maximum time for --wait; 0 means no limit. The rebalance continues after a timeout."`
}

// rate is bytes per second.
type rate int64

// maxRate is the server's limit, in bytes per second.
const maxRate = 1 << 40

// UnmarshalText reads a number of MB, or a size with its unit.
func (r *rate) UnmarshalText(text []byte) error {
	s, unit := strings.ToLower(string(text)), float64(1<<20)
	for _, u := range []struct {
		suffix string
		bytes  float64
	}{{"kb", 1 << 10}, {"mb", 1 << 20}, {"gb", 1 << 30}, {"b", 1}} {
		if rest, ok := strings.CutSuffix(s, u.suffix); ok {
			s, unit = rest, u.bytes
			break
		}
	}
	f, err := strconv.ParseFloat(s, 64)
	if err != nil || math.IsNaN(f) || f <= 0 || f*unit > maxRate || f*unit < 1 {
		return fmt.Errorf("%q must be a positive number of MB per second, or a size such as 500KB", text)
	}
	*r = rate(f * unit)
	return nil
}

func (r *rebalanceStartCmd) Run(e *env) error {
	if r.Timeout < 0 {
		return errors.New("--timeout must not be negative")
	}
	var plan *client.RebalancePlan
	err := e.change(planTimeout, func(ctx context.Context, c *client.Conn) (err error) {
		if r.DryRun {
			plan, err = c.PlanRebalance(ctx)
		} else {
			plan, err = c.Rebalance(ctx, int64(r.Rate))
		}
		return err
	})
	if err != nil {
		return err
	}
	if plan.ID == 0 || !r.Wait {
		return e.print(plan.Raw, func() {
			e.showPlan(plan, r.DryRun)
			if plan.ID != 0 {
				fmt.Fprintln(e.stdout, "\nFollow the progress with `cachectl rebalance status --wait`.")
			}
		})
	}
	if !e.json {
		e.showPlan(plan, false)
	}
	return e.watchRebalance(plan.ID, r.Timeout)
}

// planTimeout is slightly longer than the node's own planning timeout, so that the node's error gets through.
const planTimeout = 70 * time.Second

// showPlan prints what moves, and what each node has before and after.
func (e *env) showPlan(p *client.RebalancePlan, dry bool) {
	switch {
	case p.Slots == 0:
		fmt.Fprintln(e.stdout, "the cluster is balanced; nothing to move")
	case dry:
		fmt.Fprintf(e.stdout, "%d slots would move: %d change primary, %d full syncs, %s to transfer\n", p.Slots, p.Primaries, p.Sent, bytesText(p.Bytes))
	default:
		fmt.Fprintf(e.stdout, "rebalance %d is moving %d slots: %d change primary, %d full syncs, %s to transfer\n", p.ID, p.Slots, p.Primaries, p.Sent, bytesText(p.Bytes))
	}
	slices.SortStableFunc(p.Nodes, func(a, b client.PlannedNode) int { return compareAddrs(a.Addr, b.Addr) })
	rows := make([][]any, len(p.Nodes))
	arrow := func(a, b any) string { return fmt.Sprintf("%v->%v", a, b) }
	for i := range p.Nodes {
		n := &p.Nodes[i]
		rows[i] = []any{
			n.Addr, n.Weight, arrow(n.Before.Slots, n.After.Slots), arrow(n.Before.Copies, n.After.Copies), arrow(n.Before.Keys, n.After.Keys),
			arrow(bytesText(n.Before.Total), bytesText(n.After.Total)),
			arrow(int64(math.Round(n.Before.Ops)), int64(math.Round(n.After.Ops))), bytesText(n.Bytes),
		}
	}
	e.table([]any{"node", "weight", "primary", "replica", "keys", "memory", "ops/s", "receives"}, rows, "weight", "keys", "replica", "ops/s")
}

type rebalanceStatusCmd struct {
	Wait    bool          `help:"Show progress until the rebalance ends."`
	Timeout time.Duration `default:"0s" help:"Maximum time for --wait; 0 means no limit. The rebalance continues after a timeout."`
	watchFlags
}

func (r *rebalanceStatusCmd) Validate() error {
	if r.Wait && r.Watch {
		return errors.New("--watch cannot be combined with --wait")
	}
	return nil
}

func (r *rebalanceStatusCmd) Run(e *env) error {
	s, err := e.rebalance(e.ctx)
	if err != nil {
		return err
	}
	if r.Wait && s.Running() {
		return e.watchRebalance(s.ID, r.Timeout)
	}
	return e.print(s.Raw, func() { fmt.Fprintln(e.stdout, progressText(s)) })
}

type rebalanceCancelCmd struct{}

func (*rebalanceCancelCmd) Run(e *env) error {
	if err := e.change(requestTimeout, func(ctx context.Context, c *client.Conn) error { return c.CancelRebalance(ctx) }); err != nil {
		return err
	}
	s, err := e.rebalance(e.ctx)
	if err != nil {
		return err
	}
	return e.print(s.Raw, func() { fmt.Fprintln(e.stdout, progressText(s)) })
}

func (e *env) rebalance(ctx context.Context) (s *client.RebalanceStatus, err error) {
	err = e.withConn(ctx, func(ctx context.Context, c *client.Conn) error {
		s, err = c.RebalanceStatus(ctx)
		return err
	})
	return s, err
}

// progressText summarizes s in one line.
func progressText(s *client.RebalanceStatus) string {
	if s.State == "none" {
		return "no rebalance has been started"
	}
	text := fmt.Sprintf("rebalance %d %s: %d of %d slots, ", s.ID, s.State, s.SlotsDone, s.Slots)
	f := rebalanceFigures(s)
	if s.Running() {
		return text + f.String()
	}
	took := time.Duration(s.ElapsedMs) * time.Millisecond
	text += fmt.Sprintf("%s of %s, %s", bytesText(f.Done), bytesText(f.Total), took)
	if f.Done > 0 && took > 0 {
		text += fmt.Sprintf(", %s/s", bytesText(int64(float64(f.Done)/took.Seconds())))
	}
	return text
}

// rebalanceFigures falls back to the average rate if the node has no figures.
func rebalanceFigures(s *client.RebalanceStatus) progress.Figures {
	if s.Progress.Bytes > 0 {
		return figuresOf(s.Progress)
	}
	return progress.Figures{Done: s.BytesDone, Total: s.Bytes, Rate: progress.Rate(s.BytesDone, time.Duration(s.ElapsedMs)*time.Millisecond)}
}

const (
	watchEvery        = 200 * time.Millisecond
	lineEvery         = time.Second      // interval between progress lines without a terminal
	watchErrorTimeout = 30 * time.Second // how long polls may keep failing; a failover takes a second
)

// watchRebalance shows the progress until the rebalance ends: as a bar on a terminal, else as lines. It returns an
// error if not everything was moved.
func (e *env) watchRebalance(id uint64, timeout time.Duration) error {
	ctx := e.ctx
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	show, end := e.rebalanceProgress()
	defer end()
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	lastReply := time.Now()
	for {
		s, err := e.rebalance(ctx)
		switch {
		case err == nil && s.ID < id:
			lastReply = time.Now() // the node does not know of this rebalance yet
		case err == nil && s.ID > id:
			return fmt.Errorf("rebalance %d has ended, and another has started; see `cachectl rebalance status`", id)
		case err == nil:
			lastReply = time.Now()
			if show(s); !s.Running() {
				return rebalanceError(s)
			}
		case ctx.Err() == nil && time.Since(lastReply) > watchErrorTimeout:
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			if e.ctx.Err() != nil {
				return e.ctx.Err()
			}
			return fmt.Errorf("timed out after %s; the rebalance continues, see `cachectl rebalance status`", timeout)
		}
	}
}

// rebalanceError returns an error if a finished rebalance was canceled or incomplete.
func rebalanceError(s *client.RebalanceStatus) error {
	switch {
	case s.State == "cancelled":
		return fmt.Errorf("rebalance %d was cancelled after %d of %d slots", s.ID, s.SlotsDone, s.Slots)
	case s.SlotsDone < s.Slots:
		return fmt.Errorf("%d of %d slots were not moved because nodes failed or left; run `cachectl rebalance` again", s.Slots-s.SlotsDone, s.Slots)
	}
	return nil
}

// rebalanceProgress shows progress as a bar, lines or JSON.
func (e *env) rebalanceProgress() (show func(*client.RebalanceStatus), end func()) {
	if !e.redraws() {
		var last time.Time
		return func(s *client.RebalanceStatus) {
			if time.Since(last) < lineEvery && s.Running() {
				return
			}
			last = time.Now()
			_ = e.print(s.Raw, func() { fmt.Fprintln(e.stdout, progressText(s)) })
		}, func() {}
	}
	view, last := e.newProgressView(), ""
	return func(s *client.RebalanceStatus) {
			f := rebalanceFigures(s)
			share := f.Share()
			if f.Total == 0 { // only roles change
				share = progress.Figures{Done: int64(s.SlotsDone), Total: int64(s.Slots)}.Share()
			}
			view.show(share, fmt.Sprintf("%s%s%d of %d slots", f, detailSeparator, s.SlotsDone, s.Slots))
			last = progressText(s) + "\n"
		}, func() {
			view.endWith(last)
		}
}
