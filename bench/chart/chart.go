// Package chart renders grids of bar charts and line charts as SVG, with one scale per panel. Charts follow the
// browser's color scheme and paint their own background, so they are legible on any page.
package chart

import (
	"fmt"
	"html"
	"math"
	"strconv"
	"strings"
)

// Chart is a grid of panels over the same subjects.
type Chart struct {
	Title string
	Note  string // a line under the title
	Unit  string // axis label
	Bars  []Bar  // rows of every panel
	Lines [][]Panel
}

// Bar labels one subject.
type Bar struct {
	Name string
	Ours bool // highlights the bar
}

// Panel has one value per bar. NaN means not measured.
type Panel struct {
	Title  string
	Values []float64
}

// Sizes in pixels.
const (
	margin      = 16
	headHeight  = 52 // title and note
	nameWidth   = 150
	panelWidth  = 230
	panelGap    = 18
	labelWidth  = 48 // space for the label of the longest bar
	titleHeight = 24 // of a panel
	barHeight   = 14
	barStep     = 20
	axisHeight  = 40 // ticks and unit
	tickLength  = 4
)

// style defines the light and dark themes. Renderers without media queries use the light one.
const style = `text{font:12px system-ui,sans-serif;fill:#1f2328}.t{font-size:15px;font-weight:600}.n{fill:#59636e}.e{text-anchor:end}` +
	`.m{text-anchor:middle}.g{fill:#fff}.a{fill:#0969da}.b{fill:#9aa4ae}.l{stroke:#d1d9e0}.o{font-weight:600}` +
	`@media(prefers-color-scheme:dark){text{fill:#f0f6fc}.n{fill:#9198a1}.g{fill:#0d1117}.a{fill:#4493f8}.b{fill:#656c76}.l{stroke:#3d444d}}`

// SVG renders the chart.
func (c *Chart) SVG() []byte {
	columns := 0
	for _, line := range c.Lines {
		columns = max(columns, len(line))
	}
	lineHeight := titleHeight + barStep*len(c.Bars) + axisHeight
	width := 2*margin + nameWidth + columns*panelWidth + max(columns-1, 0)*panelGap
	height := margin + headHeight + len(c.Lines)*lineHeight
	var b strings.Builder
	begin(&b, width, height, style, c.Title, c.Note)
	for i, line := range c.Lines {
		top := margin + headHeight + i*lineHeight
		for k, bar := range c.Bars {
			class := "e"
			if bar.Ours {
				class = "e o"
			}
			text(&b, class, margin+nameWidth-8, top+titleHeight+k*barStep+barHeight-3, bar.Name)
		}
		for k := range line {
			c.panel(&b, &line[k], margin+nameWidth+k*(panelWidth+panelGap), top)
		}
	}
	b.WriteString("</svg>\n")
	return []byte(b.String())
}

// begin writes the opening tag, the background and the heading.
func begin(b *strings.Builder, width, height int, css, title, note string) {
	fmt.Fprintf(b, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %d %d" role="img" aria-label="%s">`+"\n",
		width, height, width, height, html.EscapeString(title))
	fmt.Fprintf(b, "<style>%s</style>\n", css)
	fmt.Fprintf(b, `<rect class="g" width="%d" height="%d"/>`+"\n", width, height)
	text(b, "t", margin, margin+14, title)
	text(b, "n", margin, margin+34, note)
}

func (c *Chart) panel(b *strings.Builder, p *Panel, x, y int) {
	text(b, "o", x, y+14, p.Title)
	maxValue := 0.0
	for _, v := range p.Values {
		if !math.IsNaN(v) {
			maxValue = max(maxValue, v)
		}
	}
	top, step := scale(maxValue)
	const barWidth = panelWidth - labelWidth
	at := func(v float64) float64 { return float64(x) + v/top*barWidth }
	y += titleHeight
	bottom := y + barStep*len(c.Bars)
	for i := 0; float64(i)*step <= top*1.001; i++ {
		tick := float64(i) * step
		fmt.Fprintf(b, `<path class="l" d="M%.1f %dV%d"/>`, at(tick), y-2, bottom+tickLength)
		text(b, "n m", int(math.Round(at(tick))), bottom+16, Number(tick))
	}
	text(b, "n m", x+barWidth/2, bottom+31, c.Unit)
	for i, v := range p.Values {
		top := y + i*barStep
		if math.IsNaN(v) {
			text(b, "n", x+4, top+barHeight-3, "not measured")
			continue
		}
		class := "b"
		if c.Bars[i].Ours {
			class = "a"
		}
		fmt.Fprintf(b, `<rect class="%s" x="%d" y="%d" width="%.1f" height="%d"/>`, class, x, top, max(at(v)-float64(x), 0.5), barHeight)
		text(b, "", int(math.Round(at(v)))+4, top+barHeight-3, Number(v))
	}
}

func text(b *strings.Builder, class string, x, y int, s string) {
	if class != "" {
		class = ` class="` + class + `"`
	}
	fmt.Fprintf(b, `<text%s x="%d" y="%d">%s</text>`+"\n", class, x, y, html.EscapeString(s))
}

// scale returns an axis limit that covers maxValue, and a tick step of 1, 2 or 5 times a power of ten.
func scale(maxValue float64) (top, step float64) {
	if maxValue <= 0 {
		return 1, 1
	}
	const ticks = 4 // at most
	step = math.Pow(10, math.Floor(math.Log10(maxValue/ticks)))
	for _, m := range []float64{1, 2, 5, 10} {
		if maxValue <= m*step*ticks {
			step *= m
			break
		}
	}
	return math.Ceil(maxValue/step*0.999) * step, step
}

// Number formats v with about three significant digits: 1.25M, 312k, 4.1, 0.08.
func Number(v float64) string {
	suffix := ""
	switch {
	case v >= 999_500:
		v, suffix = v/1e6, "M"
	case v >= 9_995:
		v, suffix = v/1e3, "k"
	}
	digits := 0
	switch {
	case suffix == "" && v >= 1000:
	case v < 1:
		digits = 3
	case v < 9.995:
		digits = 2
	case v < 99.95:
		digits = 1
	}
	s := strconv.FormatFloat(v, 'f', digits, 64)
	if digits > 0 {
		s = strings.TrimRight(strings.TrimRight(s, "0"), ".")
	}
	return s + suffix
}
