package main

import (
	"cmp"
	"fmt"
	"math"

	"github.com/ringcache/ringcache/client"
)

// defaultTop is how many slots or keys are shown unless --limit says otherwise.
const defaultTop = 20

// slotUse is one row of `cachectl slots --by`.
type slotUse struct {
	client.SlotStat
	Primary client.SlotNode `json:"primary"`
}

// runBy prints the cluster's top slots by the --by metric.
func (s *slotsCmd) runBy(e *env) error {
	limit := cmp.Or(s.Limit, defaultTop)
	var view struct {
		Slots   []slotUse       `json:"slots"`
		Missing []client.Silent `json:"missing"`
	}
	_, err := e.view("slotstats", map[string]any{"by": s.By, "count": limit}, &view)
	if unsupported(err) {
		view.Slots, err = e.legacySlotStats(s.By, limit)
	}
	if err != nil {
		return err
	}
	defer e.showMissing(view.Missing)
	top := view.Slots
	if e.json {
		return e.writeJSON(top)
	}
	rows := make([][]any, len(top))
	for i, u := range top {
		rows[i] = []any{
			u.Slot, u.Primary.Addr, u.Keys, bytesText(u.Bytes), rateText(u.OpsPerSec), u.Ops, u.CPUMicros / 1000, bytesText(u.NetIn), bytesText(u.NetOut),
		}
	}
	e.table([]any{"slot", "primary", "keys", "memory", "ops/s", "ops", "cpu-ms", "in", "out"}, rows, "in", "out")
	return nil
}

// rateText formats a rate, with one decimal below 10.
func rateText(f float64) string {
	if f < 10 {
		return fmt.Sprintf("%.1f", f)
	}
	return fmt.Sprintf("%.0f", math.Round(f))
}
