package slowlog

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	graphColumns = 80
	graphRows    = 4
)

// summary returns the minimum, maximum and mean of the samples, in milliseconds.
func (e *Event) summary() (low, high, mean int64) {
	low = e.Samples[0].Millis
	for _, s := range e.Samples {
		low, high, mean = min(low, s.Millis), max(high, s.Millis), mean+s.Millis
	}
	return low, high, mean / int64(len(e.Samples))
}

// Graph renders LATENCY GRAPH at Unix time now: Redis's header line, then a column per sample with its age written
// vertically below. The event must have samples.
func (e *Event) Graph(now int64) string {
	var b strings.Builder
	low, high, _ := e.summary()
	fmt.Fprintf(&b, "%s - high %d ms, low %d ms (all time high %d ms)\n%s\n", e.Name, high, low, e.Worst, strings.Repeat("-", graphColumns))
	for samples := range slices.Chunk(e.Samples, graphColumns) {
		var columns []string // one per sample, with its characters from top to bottom
		longest := 0
		for _, s := range samples {
			height := 1 + int((s.Millis-low)*(graphRows-1)/max(high-low, 1))
			column := strings.Repeat(" ", graphRows-height) + "#" + strings.Repeat("|", height-1) + " " + age(now-s.Unix)
			columns, longest = append(columns, column), max(longest, len(column))
		}
		for row := range longest {
			line := []byte(strings.Repeat(" ", len(columns)))
			for i, column := range columns {
				if row < len(column) {
					line[i] = column[row]
				}
			}
			b.WriteString(strings.TrimRight(string(line), " ") + "\n")
		}
	}
	return b.String()
}

// age formats a number of seconds in the largest unit that fits.
func age(seconds int64) string {
	const minute, hour, day = 60, 60 * 60, 24 * 60 * 60
	n, unit := max(seconds, 0), "s"
	switch {
	case n >= day:
		n, unit = n/day, "d"
	case n >= hour:
		n, unit = n/hour, "h"
	case n >= minute:
		n, unit = n/minute, "m"
	}
	return strconv.FormatInt(n, 10) + unit
}

// advice holds the LATENCY DOCTOR recommendation for each event.
var advice = map[string]string{
	EventCommand: "Some commands are slow. SLOWLOG GET lists them with their clients. Iterate over large collections with SCAN, HSCAN, SSCAN or ZSCAN, " +
		"and keep scripts short.",
	EventFastCommand: "O(1) or O(log N) commands were slow. Either their values are very large, or the node was starved of CPU time. " +
		"Check for other busy processes, CPU throttling and swapping. `cachectl top` shows each node.",
	EventExpireCycle: "Expiry or eviction was slow. Add jitter to the TTLs of large keys, or raise maxmemory.",
}

// Doctor renders LATENCY DOCTOR at Unix time now. missing lists the nodes that did not reply.
func Doctor(events []Event, set *Settings, missing []string, now int64) string {
	var b strings.Builder
	switch {
	case set.EventThreshold == Never:
		b.WriteString("The latency monitor is off. CONFIG SET latency-monitor-threshold <milliseconds> turns it on.\n")
	case len(events) == 0:
		fmt.Fprintf(&b, "No latency spikes of %d ms or more were recorded.\n", set.EventThreshold.Milliseconds())
	}
	for i := range events {
		e := &events[i]
		_, _, mean := e.summary()
		fmt.Fprintf(&b, "%d. %s: %d latency spikes in the last %s, of %d ms on average. The last was %s ago, and the worst took %d ms.\n   %s\n",
			i+1, e.Name, len(e.Samples), age(now-e.Samples[0].Unix+1), mean, age(now-e.Samples[len(e.Samples)-1].Unix), e.Worst, advice[e.Name])
	}
	if len(events) > 0 && set.EventThreshold != Never && (set.SlowThreshold > set.EventThreshold || set.MaxLen[Slow] == 0) {
		fmt.Fprintf(&b, "The slow log misses some of these commands. To record them, set slowlog-log-slower-than %d and a slowlog-max-len above 0.\n",
			set.EventThreshold/time.Microsecond)
	}
	if len(missing) > 0 {
		fmt.Fprintf(&b, "These nodes did not respond: %s.\n", strings.Join(missing, ", "))
	}
	return b.String()
}
