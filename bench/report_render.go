package main

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"text/template"

	"github.com/ringcache/ringcache/bench/chart"
)

//go:generate go test -run ^TestDocsAreCurrent$ . -update

//go:embed report.tmpl
var reportTemplate string

// Markers around the generated block of the README and of the page. The text outside them is kept.
const (
	blockStart = "<!-- bench -->"
	blockEnd   = "<!-- /bench -->"
)

func parseRender(args []string, stderr io.Writer) (*string, error) {
	fs := newFlagSet("bench render", stderr)
	root := fs.String("dir", ".", "root of the repository or of a draft; it must contain "+resultsFile)
	return root, parseFlags(fs, args)
}

// runRender rewrites the charts, and the blocks of the page and the README, from the saved results.
func runRender(_ context.Context, root *string, stdout, _ io.Writer) error {
	r, err := loadResults(*root)
	if err != nil {
		return fmt.Errorf("%w; run make bench to measure", err)
	}
	files, err := r.render(*root)
	if err != nil {
		return err
	}
	if err := writeFiles(*root, files); err != nil {
		return err
	}
	fmt.Fprintf(stdout, "wrote %s, its charts, and the figures in %s\n", filepath.Join(*root, pageFile), filepath.Join(*root, readmeFile))
	return nil
}

// render returns the generated files by their paths under root.
func (r *results) render(root string) (map[string][]byte, error) {
	t, err := template.New("page").Funcs(template.FuncMap{"join": strings.Join, "number": chart.Number}).Parse(reportTemplate)
	if err != nil {
		return nil, err
	}
	var page, block bytes.Buffer
	view := r.view()
	if err := errors.Join(t.Execute(&page, view), t.ExecuteTemplate(&block, "readme", view)); err != nil {
		return nil, err
	}
	files := map[string][]byte{}
	for _, c := range suite {
		if c.chart == "" {
			continue
		}
		picture := barChart(c.subjects(), c.points, func(k cell) float64 { return r.median(k, metricOps) })
		picture.Title, picture.Note, picture.Unit = "Throughput: "+c.setup, "Higher is better. Each panel has its own scale.", "ops/s"
		files[resultsDir+c.chart] = picture.SVG()
	}
	if files[pageFile], err = r.withBlock(root, pageFile, page.String()); err != nil {
		return nil, err
	}
	files[readmeFile], err = r.withBlock(root, readmeFile, block.String())
	return files, err
}

// withBlock returns the named file with block between its markers. For a draft, the file need not exist.
func (r *results) withBlock(root, name, block string) ([]byte, error) {
	text, err := os.ReadFile(filepath.Join(root, name))
	if r.Draft && errors.Is(err, os.ErrNotExist) {
		text = []byte(blockStart + blockEnd + "\n")
	} else if err != nil {
		return nil, fmt.Errorf("%w; run bench in the repository's root", err)
	}
	before, rest, _ := strings.Cut(string(text), blockStart)
	_, after, ok := strings.Cut(rest, blockEnd)
	if !ok {
		return nil, fmt.Errorf("%s has no block for the figures; add the lines %s and %s", name, blockStart, blockEnd)
	}
	return []byte(before + blockStart + block + blockEnd + after), nil
}

// barChart returns a chart with one panel per workload, two in a row, and one bar per subject.
func barChart(subjects []string, points []point, value func(cell) float64) (c chart.Chart) {
	for _, s := range subjects {
		c.Bars = append(c.Bars, chart.Bar{Name: productName(s), Ours: isRingcache(s)})
	}
	for i, p := range points {
		panel := chart.Panel{Title: p.label()}
		for _, s := range subjects {
			panel.Values = append(panel.Values, value(cell{s, p}))
		}
		if i%2 == 0 {
			c.Lines = append(c.Lines, nil)
		}
		c.Lines[i/2] = append(c.Lines[i/2], panel)
	}
	return c
}
