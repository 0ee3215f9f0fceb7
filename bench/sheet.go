package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
)

// sheet gathers figures over rounds, and prints their medians, with a row for each workload and subject.
type sheet struct {
	caption  string
	columns  []column
	progress io.Writer         // gets the figures of each round
	against  map[string]string // by workload: the subject that ratios refer to; the default is the first

	workloads []string            // in insertion order
	subjects  map[string][]string // by workload, in insertion order
	rounds    map[sheetRow][][]float64
}

type sheetRow struct{ workload, subject string }

type column struct {
	title   string
	places  int  // decimals
	ratio   bool // a column of ratios follows
	highest bool // it shows the highest round instead of the median
}

// add records one round of a row, with a figure for each column.
func (t *sheet) add(workload, subject string, figures ...float64) {
	if t.rounds == nil {
		t.subjects, t.rounds = map[string][]string{}, map[sheetRow][][]float64{}
	}
	row := sheetRow{workload, subject}
	if t.subjects[workload] == nil {
		t.workloads = append(t.workloads, workload)
	}
	if t.rounds[row] == nil {
		t.subjects[workload] = append(t.subjects[workload], subject)
	}
	t.rounds[row] = append(t.rounds[row], figures)
	var parts []string
	for i, c := range t.columns {
		parts = append(parts, c.title+": "+formatCell(figures[i], c.places))
	}
	fmt.Fprintf(t.progress, "round %d  %s  %s  %s\n", len(t.rounds[row]), workload, subject, strings.Join(parts, ", "))
}

func (t *sheet) values(row sheetRow, column int) (v []float64) {
	for _, figures := range t.rounds[row] {
		v = append(v, figures[column])
	}
	return v
}

// ratioCell formats the ratios of a row to its workload's baseline.
func (t *sheet) ratioCell(row sheetRow, column int) string {
	base := sheetRow{row.workload, t.subjects[row.workload][0]}
	if peer, ok := t.against[row.workload]; ok {
		base.subject = peer
	}
	if row == base {
		return "1"
	}
	var ratios []float64
	for i := range min(len(t.rounds[row]), len(t.rounds[base])) {
		ratios = append(ratios, t.rounds[row][i][column]/t.rounds[base][i][column])
	}
	return formatSpread(ratios)
}

func (t *sheet) write(w io.Writer) {
	if len(t.rounds) == 0 {
		return
	}
	fmt.Fprintf(w, "%s\nThese are %s.\n\n", t.caption, roundsOf(t.rounds))
	head := []string{"workload", "subject"}
	for _, c := range t.columns {
		if head = append(head, c.title); c.ratio {
			head = append(head, "ratio")
		}
	}
	printHead(w, head)
	for _, workload := range t.workloads {
		for _, subject := range t.subjects[workload] {
			printRow(w, t.cells(sheetRow{workload, subject}))
		}
	}
	fmt.Fprintln(w)
}

func (t *sheet) cells(row sheetRow) []string {
	cells := []string{row.workload, row.subject}
	for i, c := range t.columns {
		summary := median
		if c.highest {
			summary = slices.Max[[]float64]
		}
		if cells = append(cells, formatCell(summary(t.values(row, i)), c.places)); c.ratio {
			cells = append(cells, t.ratioCell(row, i))
		}
	}
	return cells
}

// inRounds builds cached into a temporary directory if a subject needs it, and calls round o.rounds times. It then
// prints the sheets, also after an error or an interrupt.
func (o *options) inRounds(ctx context.Context, stdout io.Writer, round func(dir string) error, sheets ...*sheet) error {
	dir, err := o.newWorkDir(ctx, o.subjects)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	for i := 0; i < o.rounds && err == nil; i++ {
		err = round(dir)
	}
	for _, t := range sheets {
		t.write(stdout)
	}
	if err != nil {
		return fmt.Errorf("incomplete run: %w", err)
	}
	return nil
}

// forEachInstalled is forEachSubject, and names the skipped subjects on stderr.
func (o *options) forEachInstalled(ctx context.Context, dir string, stderr io.Writer, fn func(*subject) error) error {
	missing, err := o.forEachSubject(ctx, dir, fn)
	for _, reason := range missing {
		fmt.Fprintln(stderr, "bench: skipped:", reason)
	}
	return err
}
