package slowlog

import (
	"math"
	"strconv"
	"strings"
	"time"
)

// Settings say what is noted.
type Settings struct {
	SlowFrom    time.Duration // a command that takes so long is an entry; Never = none is
	MaxLen      int           // entries
	EventsFrom  time.Duration // what takes so long is an event; Never = nothing is
	Tracking    bool          // the times of commands are counted in histograms
	Percentiles []float64     // that INFO latencystats shows
}

// Never is a time that nothing takes.
const Never = time.Duration(math.MaxInt64)

// maxPercentiles bounds how many percentiles are shown.
const maxPercentiles = 100

// Defaults are Redis's settings.
func Defaults() Settings {
	return Settings{SlowFrom: 10 * time.Millisecond, MaxLen: 128, EventsFrom: Never, Tracking: true, Percentiles: []float64{50, 99, 99.9}}
}

// setters take the value of each setting as CONFIG GET shows it. Package config has checked it.
var setters = map[string]func(s *Settings, value string){
	"slowlog-log-slower-than":   func(s *Settings, v string) { s.SlowFrom = threshold(v, time.Microsecond, 0) },
	"latency-monitor-threshold": func(s *Settings, v string) { s.EventsFrom = threshold(v, time.Millisecond, 1) },
	"latency-tracking":          func(s *Settings, v string) { s.Tracking = v == "yes" },
	"slowlog-max-len": func(s *Settings, v string) {
		n, _ := strconv.Atoi(v)
		s.MaxLen = max(n, 0)
	},
	"latency-tracking-info-percentiles": func(s *Settings, v string) {
		s.Percentiles = nil
		for word := range strings.FieldsSeq(v) {
			if p, err := strconv.ParseFloat(word, 64); err == nil && p >= 0 && p <= 100 && len(s.Percentiles) < maxPercentiles {
				s.Percentiles = append(s.Percentiles, p)
			}
		}
	},
}

// threshold reads a number of units. One below least turns it off.
func threshold(value string, unit time.Duration, least int64) time.Duration {
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil || n < least || n > int64(Never/unit) {
		return Never
	}
	return time.Duration(n) * unit
}

// IsSetting reports whether a name, in any case, is that of one of these settings.
func IsSetting(name string) bool { return setters[strings.ToLower(name)] != nil }

// ReadSettings asks for each setting by its name, as CONFIG GET does. One without an answer has its default.
func ReadSettings(get func(name string) [][2]string) Settings {
	set := Defaults()
	for name, take := range setters {
		if pairs := get(name); len(pairs) == 1 && pairs[0][0] == name {
			take(&set, pairs[0][1])
		}
	}
	return set
}
