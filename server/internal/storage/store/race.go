//go:build race

package store

const raceEnabled = true // race builds poison freed memory: see Options.Poison
