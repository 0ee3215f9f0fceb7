package follow

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func infoOf(text string) map[string]string {
	info := map[string]string{"role": "master"}
	for field := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(field, ":")
		info[name] = value
	}
	return info
}

func TestHarm(t *testing.T) {
	const own, other = "slave0:ip=a,port=0,state=online ", " slave1:ip=b,port=6379,state=online"
	for text, want := range map[string]error{
		"":                                       nil,
		"shutdown_in_milliseconds:9000":          errShutdown,
		"master_failover_state:waiting-for-sync": errFailover,
		"master_failover_state:waiting-for-sync" + other: nil,
		"min_slaves_good_slaves:3":                       nil,
		"min_slaves_good_slaves:2":                       errMinReplicas,
		"min_slaves_good_slaves:2 role:slave":            nil,
		"min_slaves_good_slaves:1":                       nil, // the source refuses writes anyway
	} {
		if err := harm(infoOf(own+text), 2); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", text, err, want)
		}
	}
}

func TestWatermarkTrailsAppliedWrites(t *testing.T) {
	var w watermark
	for _, step := range []struct {
		info                  string
		offset, applied, want int64
	}{
		{"", 10, 10, 0},
		{"server_time_usec:100000000 role:slave", 10, 10, 0},
		{"server_time_usec:100000000", 20, 19, 0},
		{"server_time_usec:200000000", 30, 29, 90_000},
		{"server_time_usec:900000000", 40, 40, 290_000}, // the source's clock is ahead
	} {
		w.observe(infoOf(step.info), step.offset, time.Unix(300, 0))
		if got := w.next(step.applied); got != step.want {
			t.Errorf("%+v: got %d", step, got)
		}
	}
}
