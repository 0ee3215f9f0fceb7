// Package humanize formats numbers and lists for people, so that nodes and cachectl print them the same way.
package humanize

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// Bytes formats a size in powers of 1024: 1536 is "1.5KB".
func Bytes(n int64) string {
	unit := "B"
	f := float64(n)
	for _, next := range []string{"KB", "MB", "GB", "TB"} {
		if f < 1024 {
			break
		}
		f, unit = f/1024, next
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", f), ".0") + unit
}

// Percent formats a fraction: 0.5 is "50%".
func Percent(share float64) string { return fmt.Sprintf("%.0f%%", 100*share) }

// Duration formats d in a single unit, such as "40 s", "12 min" or "3 days".
func Duration(d time.Duration) string {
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

// Age formats a duration as one word with at most two units, such as 42s, 5m3s or 2d4h.
func Age(seconds int64) string {
	const minute, hour, day = 60, 3600, 86400
	switch {
	case seconds >= day:
		return fmt.Sprintf("%dd%dh", seconds/day, seconds%day/hour)
	case seconds >= hour:
		return fmt.Sprintf("%dh%dm", seconds/hour, seconds%hour/minute)
	case seconds >= minute:
		return fmt.Sprintf("%dm%ds", seconds/minute, seconds%minute)
	}
	return fmt.Sprintf("%ds", seconds)
}

// Micros formats a duration given in microseconds, such as "768µs" or "1.5ms".
func Micros(us float64) string {
	unit := "µs"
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

const maxListed = 5

// ShortList joins the first maxListed items, and appends the number of the others.
func ShortList(items []string) string {
	if more := len(items) - maxListed; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(items[:maxListed], ", "), more)
	}
	return strings.Join(items, ", ")
}

// Sentence capitalizes a phrase that begins with an ASCII letter, and ends it with a period.
func Sentence(phrase string) string {
	if phrase != "" && 'a' <= phrase[0] && phrase[0] <= 'z' {
		phrase = strings.ToUpper(phrase[:1]) + phrase[1:]
	}
	return phrase + "."
}
