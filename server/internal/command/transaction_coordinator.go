package command

import (
	"encoding/binary"

	"github.com/ringcache/ringcache/server/resp"
)

// A transaction may name the key whose primary coordinates it. Row.KeyPositions then swaps that key with the first, so
// every node routes the request and its retries alike. This needs feature.Batches.

const (
	// namesCoordinator is the flag in the trailer of a plan that says that the key's index precedes the flags.
	namesCoordinator = 16
	coordinatorBytes = 2 // the size of that index
)

// WithCoordinator returns a copy of a client's transaction that names its key with that index. raw is the result of
// [Queue.Request], and args are its arguments, of which the last is replaced.
func WithCoordinator(raw []byte, args [][]byte, key uint16) []byte {
	const maxGrowth = coordinatorBytes + 3 // with the trailer, and a further digit in the length of the plan
	plan := args[len(args)-1]
	header := len(raw) - len(plan) - len("\r\n") - 1
	for raw[header] != '$' {
		header--
	}
	plan = append(binary.LittleEndian.AppendUint16(plan[:len(plan):len(plan)], key), namesCoordinator, 0)
	w := resp.Writer{B: append(make([]byte, 0, len(raw)+maxGrowth), raw[:header]...)}
	w.Bulk(plan)
	args[len(args)-1] = plan
	return w.B
}

// CoordinatorKey returns the index of the key that a transaction names, or 0.
func CoordinatorKey(args [][]byte) int {
	plan := args[len(args)-1]
	if commands, flags := cutTrailer(plan); flags&namesCoordinator != 0 {
		return int(binary.LittleEndian.Uint16(plan[len(commands):]))
	}
	return 0
}
