package stream

import (
	"errors"
	"iter"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// What routing needs to know about an XREAD or XREADGROUP, which may be malformed.

// readOptions yields the position and the number of arguments of each option, up to STREAMS or a syntax error.
func readOptions(args [][]byte) iter.Seq2[int, int] {
	return func(yield func(at, size int) bool) {
		var size int
		for i := 1; i < len(args)-1; i += size {
			switch arg := args[i]; {
			case command.IsWord(arg, "streams"):
				size = len(args) - i
			case command.IsWord(arg, "group"):
				size = 3
			case command.IsWord(arg, "block"), command.IsWord(arg, "count"), command.IsWord(arg, "claim"):
				size = 2
			case command.IsWord(arg, "noack"):
				size = 1
			default:
				return
			}
			if !yield(i, size) {
				return
			}
		}
	}
}

// readOptionAt returns the position after the last occurrence of an option's name, or 0.
func readOptionAt(args [][]byte, name string) (at int) {
	for i := range readOptions(args) {
		if command.IsWord(args[i], name) {
			at = i + 1
		}
	}
	return at
}

// Across nodes, each stream gets a copy of the options: see SplitRead. Options of more than usualOptionBytes may take
// maxOptionCopyBytes in all copies together.
const (
	usualOptionBytes   = 1 << 10
	maxOptionCopyBytes = 64 << 20
)

var errReadOptionsSize = errors.New("ERR the options are too long for this number of streams; read fewer streams at once")

// readKeys finds the keys of XREAD and XREADGROUP. A malformed call has none, and the handler reports the error.
func readKeys(args [][]byte, dst []int) ([]int, error) {
	at := readOptionAt(args, "streams")
	if at == 0 || (len(args)-at)%2 != 0 {
		return dst, nil
	}
	const sliceBytes = 24
	streams, size := (len(args)-at)/2, 0
	for _, arg := range args[:at] {
		size += sliceBytes + len(arg)
	}
	if size > usualOptionBytes && streams-1 > maxOptionCopyBytes/size {
		return dst, errReadOptionsSize
	}
	for i := range streams {
		dst = append(dst, at+i)
	}
	return dst, nil
}

// blockAt returns the position of the BLOCK timeout, or 0.
func blockAt(args [][]byte) int {
	if at := readOptionAt(args, "block"); at > 0 && readOptionAt(args, "streams") > 0 {
		return at
	}
	return 0
}

// GroupOf returns the group name of an XREADGROUP call, or nil.
func GroupOf(args [][]byte) []byte {
	if at := readOptionAt(args, "group"); at > 0 {
		return args[at]
	}
	return nil
}

// SplitRead cuts an XREAD or XREADGROUP into one call per stream. pos has the positions of its keys.
func SplitRead(args [][]byte, pos []int) [][][]byte {
	head, claims := args[:pos[0]], hasClaim(args)
	parts := make([][][]byte, len(pos))
	for n, at := range pos {
		idText := args[at+len(pos)]
		parts[n] = append(slices.Clip(head), args[at], idText)
		if id, ok := parseID(idText, 0, true); claims && ok && id != store.MaxStreamID {
			head, claims = withoutClaim(head), false // see serveGroup
		}
	}
	return parts
}

// withoutClaim removes the CLAIM options from the arguments up to STREAMS.
func withoutClaim(head [][]byte) [][]byte {
	kept := [][]byte{head[0]}
	for i, size := range readOptions(head) {
		if !command.IsWord(head[i], "claim") {
			kept = append(kept, head[i:i+size]...)
		}
	}
	return append(kept, head[len(head)-1])
}
