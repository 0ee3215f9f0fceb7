package main

import (
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/scan"
)

// warnOfFallback says which of the finished sources had keys that were read with ordinary commands.
func (j *importJob) warnOfFallback(sources []transfer.Source) {
	for _, source := range sources {
		if s, ok := source.(*scan.Source); ok && s.FallbackNote() != "" {
			j.warn("%s", s.FallbackNote())
		}
	}
}
