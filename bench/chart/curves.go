package chart

import (
	"fmt"
	"math"
	"strings"
)

// Curves is a grid of line charts with one legend. X axes are logarithmic, and Y axes start at zero.
type Curves struct {
	Title  string
	Note   string // a line under the title
	Series []Series
	Rows   [][]Plot
}

// Series labels one curve of every plot.
type Series struct {
	Name  string
	Color int // index into a palette of four; 0 is that of highlighted bars
	Dash  int // 0 is solid, and 1 to 3 are patterns
}

// Plot has one curve per series, whose points ascend in X. X must be positive.
type Plot struct {
	Title        string
	XUnit, YUnit string
	Ticks        []Tick // of the X axis, ascending; the first and the last are its ends
	Curves       [][]Point
}

// Tick labels a position on an axis.
type Tick struct {
	At    float64
	Label string
}

// Point is one measurement.
type Point struct{ X, Y float64 }

// Sizes in pixels.
const (
	curvesWidth  = 900
	plotHeight   = 210
	plotHead     = 44 // title and unit of the Y axis
	plotLeft     = 36 // labels of the Y axis
	plotRight    = 20 // half of the X axis's last label
	legendWidth  = 215
	legendSample = 30
)

// curveStyle extends style. The colors stay distinct with the common kinds of color blindness.
const curveStyle = `.c0{color:#0969da}.c1{color:#d55e00}.c2{color:#009e73}.c3{color:#6e7781}` +
	`.c{fill:none;stroke:currentColor;stroke-width:1.8}circle{fill:currentColor}` +
	`.d1{stroke-dasharray:7 3}.d2{stroke-dasharray:2 3}.d3{stroke-dasharray:7 3 2 3}` +
	`@media(prefers-color-scheme:dark){.c0{color:#4493f8}.c1{color:#f0883e}.c2{color:#2fc79b}.c3{color:#9198a1}}`

// SVG renders the chart.
func (c *Curves) SVG() []byte {
	const perLine, rowHeight = (curvesWidth - 2*margin) / legendWidth, plotHead + plotHeight + axisHeight + 8
	top := margin + headHeight + (len(c.Series)+perLine-1)/perLine*barStep + 8
	var b strings.Builder
	begin(&b, curvesWidth, top+len(c.Rows)*rowHeight, style+curveStyle, c.Title, c.Note)
	for i, s := range c.Series {
		x, y := margin+i%perLine*legendWidth, margin+headHeight+i/perLine*barStep+6
		fmt.Fprintf(&b, `<path class="c c%d d%d" d="M%d %dh%d"/>`, s.Color, s.Dash, x, y, legendSample)
		text(&b, "", x+legendSample+6, y+4, s.Name)
	}
	for i, row := range c.Rows {
		for k := range row {
			width := (curvesWidth - 2*margin) / len(row)
			c.plot(&b, &row[k], margin+k*width, top+i*rowHeight, width)
		}
	}
	b.WriteString("</svg>\n")
	return []byte(b.String())
}

func (c *Curves) plot(b *strings.Builder, p *Plot, x, y, width int) {
	text(b, "o", x, y+14, p.Title)
	text(b, "n", x, y+32, p.YUnit)
	highest := 0.0
	for _, curve := range p.Curves {
		for _, point := range curve {
			highest = max(highest, point.Y)
		}
	}
	top, step := scale(highest)
	left, bottom := x+plotLeft, y+plotHead+plotHeight
	width -= plotLeft + plotRight
	first, last := p.Ticks[0].At, p.Ticks[len(p.Ticks)-1].At
	atX := func(v float64) float64 {
		return float64(left) + math.Log(v/first)/math.Log(last/first)*float64(width)
	}
	atY := func(v float64) float64 { return float64(bottom) - v/top*plotHeight }
	for i := 0; float64(i)*step <= top*1.001; i++ {
		tick := float64(i) * step
		fmt.Fprintf(b, `<path class="l" d="M%d %.1fh%d"/>`, left, atY(tick), width)
		text(b, "n e", left-8, int(math.Round(atY(tick)))+4, Number(tick))
	}
	for _, tick := range p.Ticks {
		fmt.Fprintf(b, `<path class="l" d="M%.1f %dV%d"/>`, atX(tick.At), bottom-plotHeight, bottom+tickLength)
		text(b, "n m", int(math.Round(atX(tick.At))), bottom+16, tick.Label)
	}
	text(b, "n m", left+width/2, bottom+33, p.XUnit)
	for i := len(p.Curves) - 1; i >= 0; i-- { // the first series is on top
		var points []string
		fmt.Fprintf(b, `<g class="c%d">`, c.Series[i].Color)
		for _, point := range p.Curves[i] {
			points = append(points, fmt.Sprintf("%.1f,%.1f", atX(point.X), atY(point.Y)))
			fmt.Fprintf(b, `<circle cx="%.1f" cy="%.1f" r="2.2"/>`, atX(point.X), atY(point.Y))
		}
		fmt.Fprintf(b, `<polyline class="c d%d" points="%s"/></g>`+"\n", c.Series[i].Dash, strings.Join(points, " "))
	}
}

// LogTicks returns at least two powers of base that enclose the X of all points. There must be a point.
func LogTicks(curves [][]Point, base float64, label func(float64) string) (ticks []Tick) {
	low, high := math.Inf(1), 0.0
	for _, curve := range curves {
		for _, point := range curve {
			low, high = min(low, point.X), max(high, point.X)
		}
	}
	const slack = 1e-9 // for the rounding of logarithms
	for at := math.Pow(base, math.Floor(math.Log(low)/math.Log(base)+slack)); len(ticks) < 2 || at/base < high; at *= base {
		ticks = append(ticks, Tick{at, label(at)})
	}
	return ticks
}
