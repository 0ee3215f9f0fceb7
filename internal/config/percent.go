package config

import (
	"errors"
	"strings"
)

var (
	errMemoryPercent = errors.New("argument must be a memory value, or a whole percentage from 1% to 100%")
	errUnknownMemory = errors.New("argument cannot be a percentage, because this machine's memory is unknown: use a size, such as 2gb")
)

// percentOf converts a percentage of memory, such as 75%, to bytes. The result is never 0, which would mean no limit.
func percentOf(memory int64, text string) (Size, error) {
	n, err := parseInt(strings.TrimSuffix(text, "%"))
	switch {
	case err != nil || n < 1 || n > 100:
		return 0, errMemoryPercent
	case memory <= 0:
		return 0, errUnknownMemory
	}
	return Size(max(1, memory/100*n+memory%100*n/100)), nil
}
