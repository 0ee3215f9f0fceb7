package slowlog

import (
	"math"
	"strconv"
	"strings"
	"time"
)

// Settings configures the command logs and the latency monitor.
type Settings struct {
	SlowThreshold  time.Duration // slowlog-log-slower-than; Never = off
	RequestBytes   int64         // commandlog-request-larger-than; math.MaxInt64 = off
	ReplyBytes     int64         // commandlog-reply-larger-than; likewise
	MaxLen         [Kinds]int    // entries kept in each log
	EventThreshold time.Duration // latency-monitor-threshold; Never = off
	Tracking       bool          // latency-tracking
	Percentiles    []float64     // shown by INFO latencystats
}

// Never is a threshold that is never reached.
const Never = time.Duration(math.MaxInt64)

const maxPercentiles = 100

// Defaults returns the default settings of Redis and Valkey.
func Defaults() Settings {
	return Settings{
		SlowThreshold: 10 * time.Millisecond, RequestBytes: 1 << 20, ReplyBytes: 1 << 20, MaxLen: [Kinds]int{128, 128, 128},
		EventThreshold: Never, Tracking: true, Percentiles: []float64{50, 99, 99.9},
	}
}

// setters parse each setting from its CONFIG GET form, which package config has already validated.
var setters = map[string]func(s *Settings, value string){
	"slowlog-log-slower-than":          func(s *Settings, v string) { s.SlowThreshold = threshold(v, time.Microsecond, 0) },
	"latency-monitor-threshold":        func(s *Settings, v string) { s.EventThreshold = threshold(v, time.Millisecond, 1) },
	"latency-tracking":                 func(s *Settings, v string) { s.Tracking = v == "yes" },
	"slowlog-max-len":                  maxLenSetter(Slow),
	"commandlog-large-request-max-len": maxLenSetter(LargeRequest),
	"commandlog-large-reply-max-len":   maxLenSetter(LargeReply),
	"commandlog-request-larger-than":   func(s *Settings, v string) { s.RequestBytes = threshold[int64](v, 1, 0) },
	"commandlog-reply-larger-than":     func(s *Settings, v string) { s.ReplyBytes = threshold[int64](v, 1, 0) },
	"latency-tracking-info-percentiles": func(s *Settings, v string) {
		s.Percentiles = nil
		for word := range strings.FieldsSeq(v) {
			if p, err := strconv.ParseFloat(word, 64); err == nil && p >= 0 && p <= 100 && len(s.Percentiles) < maxPercentiles {
				s.Percentiles = append(s.Percentiles, p)
			}
		}
	},
}

func maxLenSetter(kind Kind) func(*Settings, string) {
	return func(s *Settings, v string) {
		n, _ := strconv.Atoi(v)
		s.MaxLen[kind] = max(n, 0)
	}
}

// threshold parses value as a multiple of unit. It returns Never for a number below least.
func threshold[T ~int64](value string, unit T, least int64) T {
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil || n < least || n > math.MaxInt64/int64(unit) {
		return T(Never)
	}
	return T(n) * unit
}

// IsSetting reports whether name, ignoring case, is one of this package's settings.
func IsSetting(name string) bool { return setters[strings.ToLower(name)] != nil }

// ReadSettings builds Settings through get, which works like CONFIG GET. Missing settings keep their defaults.
func ReadSettings(get func(name string) [][2]string) Settings {
	set := Defaults()
	for name, take := range setters {
		if pairs := get(name); len(pairs) == 1 && pairs[0][0] == name {
			take(&set, pairs[0][1])
		}
	}
	return set
}
