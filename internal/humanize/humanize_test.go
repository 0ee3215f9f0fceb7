package humanize

import (
	"strings"
	"testing"
	"time"
)

func TestFormats(t *testing.T) {
	for _, test := range [][2]string{
		{Bytes(1536), "1.5KB"},
		{Percent(0.336), "34%"},
		{ShortList(nil), ""},
		{ShortList(strings.Fields("a b c d e f g")), "a, b, c, d, e and 2 more"},
		{Duration(0), "0 s"},
		{Duration(100 * time.Second), "2 min"},
		{Duration(30 * time.Hour), "30 h"},
		{Duration(80 * time.Hour), "3 days"},
		{Micros(0.5), "0.5µs"},
		{Micros(768), "768µs"},
		{Micros(999.7), "1ms"},
		{Micros(1536), "1.5ms"},
		{Micros(3.3e7), "33s"},
	} {
		if test[0] != test[1] {
			t.Errorf("%q, want %q", test[0], test[1])
		}
	}
}
