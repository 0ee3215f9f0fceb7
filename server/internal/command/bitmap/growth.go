package bitmap

import (
	"github.com/ringcache/ringcache/server/internal/command"
)

func setbitGrowth(g command.GrowthCall) command.Growth {
	offset, _ := parseBitOffset(g.Args[2], 0)
	return g.Extend(offset>>3+1, 0)
}

// bitfieldGrowth finds the last byte that a SET or INCRBY writes. No other argument of a valid call equals those words.
func bitfieldGrowth(g command.GrowthCall) command.Growth {
	need := int64(0)
	for i := 2; i+3 < len(g.Args); i++ {
		if !command.IsWord(g.Args[i], "set") && !command.IsWord(g.Args[i], "incrby") {
			continue
		}
		if _, width, ok := fieldType(g.Args[i+1]); ok {
			offset, _ := parseBitOffset(g.Args[i+2], width)
			need = max(need, (offset+int64(width)-1)>>3+1)
		}
	}
	return g.Extend(need, 0)
}

// bitopGrowth counts the result twice, because it is computed on the heap.
func bitopGrowth(g command.GrowthCall) command.Growth {
	longest := 0
	for i := 3; i < len(g.Args); i++ {
		longest = max(longest, g.StringLen(i))
	}
	return command.Growth{Allocated: 2 * longest, Value: longest}
}
