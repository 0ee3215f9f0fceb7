package stats

import (
	"os"
	"strconv"
	"strings"
)

// residentBytes returns the resident set size.
func residentBytes() (resident int64) {
	if text, err := os.ReadFile("/proc/self/statm"); err == nil {
		if f := strings.Fields(string(text)); len(f) > 1 {
			pages, _ := strconv.ParseInt(f[1], 10, 64)
			resident = pages * int64(os.Getpagesize())
		}
	}
	return resident
}
