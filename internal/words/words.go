// Package words writes figures and lists for people, the same way in the advice of a node and in cachectl.
package words

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// Bytes is a number of bytes in Redis's units: 1536 is 1.5kb.
func Bytes(n int64) string {
	unit := "b"
	f := float64(n)
	for _, next := range []string{"kb", "mb", "gb", "tb"} {
		if f < 1024 {
			break
		}
		f, unit = f/1024, next
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", f), ".0") + unit
}

// Percent is a share, of which 1 is the whole.
func Percent(share float64) string { return fmt.Sprintf("%.0f%%", 100*share) }

// Span is a time in its largest fitting unit, such as "40 s", "12 min" or "3 days".
func Span(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d < 100*time.Second:
		return fmt.Sprintf("%.0f s", d.Seconds())
	case d < 100*time.Minute:
		return fmt.Sprintf("%.0f min", d.Minutes())
	case d < 2*day:
		return fmt.Sprintf("%.0f h", d.Hours())
	}
	return fmt.Sprintf("%.0f days", d.Hours()/24)
}

// Micros is a short time that is given in microseconds, as one word.
func Micros(us float64) string {
	unit := "us"
	for _, next := range []string{"ms", "s"} {
		if math.Round(us) < 1000 {
			break
		}
		us, unit = us/1000, next
	}
	if us < 10 {
		return strings.TrimSuffix(fmt.Sprintf("%.1f", us), ".0") + unit
	}
	return fmt.Sprintf("%.0f%s", us, unit)
}

// maxFew is how many items Few names.
const maxFew = 5

// Few lists the first items, and says how many more there are.
func Few(items []string) string {
	if more := len(items) - maxFew; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(items[:maxFew], ", "), more)
	}
	return strings.Join(items, ", ")
}
