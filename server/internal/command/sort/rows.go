package sort

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Rows returns new rows for SORT and SORT_RO.
func Rows() []*command.Row {
	r := sortRow(command.Row{
		Name: "sort", Flags: command.Write | command.DenyOOM | command.StoresResult | command.MovableKeys, Since: "1.0.0",
		Summary:    "Sorts a list, set or sorted set, and returns or stores the result.",
		Keys:       sortKeys,
		EventClass: store.EventList, Event: "sortstore", ExtraBytes: command.CopyCost, Fn: runSort,
	})
	r.Specs = append(r.Specs, command.KeySpec{
		Notes: "The key after `STORE`, at any position",
		Flags: command.KeyOW | command.KeyUpdate, Positions: sortStoreKey,
	})
	r.Params = append(r.Params, command.KeyParam("destination", 2).WithToken("STORE").Opt())
	ro := sortRow(command.Row{
		Name: "sort_ro", Flags: command.ReadOnly | command.MovableKeys, Since: "7.0.0",
		Summary: "Sorts the elements of a list, set or sorted set.",
		Keys:    sortROKeys, Fn: runSort,
	})
	return []*command.Row{r, ro}
}

// sortRow fills in what both rows share.
func sortRow(r command.Row) *command.Row {
	r.Arity, r.FirstKey, r.LastKey, r.KeyStep = -2, 1, 1, 1
	r.Patterns = &command.KeyPatterns{FirstLookup: firstSortLookup, LeaveSlot: patternsLeaveSlot, FromScript: markFromScript}
	r.Group, r.ACL = "generic", []string{"set", "sortedset", "list", "dangerous"}
	r.Complexity = "O(N+M*log(M)) to return M of N elements, or O(N) without sorting"
	r.Specs = []command.KeySpec{
		command.OneKeySpec(command.KeyRO|command.KeyAccess, 1),
		{
			Notes: "The keys that the `BY` and `GET` patterns refer to",
			Flags: command.KeyRO | command.KeyAccess,
		},
	}
	r.Params = []command.Param{
		command.KeyParam("key", 0),
		command.Param{Name: "by-pattern", Display: "pattern", Type: command.TypePattern, Spec: 1}.WithToken("BY").Opt(),
		command.BlockParam("limit", command.IntParam("offset"), command.IntParam("count")).WithToken("LIMIT").Opt(),
		command.Param{Name: "get-pattern", Display: "pattern", Type: command.TypePattern, Spec: 1, MultipleToken: true}.WithToken("GET").Opt().Repeated(),
		command.OrderParam(),
		command.TokenParam("sorting", "ALPHA").Opt(),
	}
	r.Note = "`ALPHA` compares bytes and ignores the locale."
	return &r
}

// sortStoreKey finds the key that SORT stores to: the last one named.
func sortStoreKey(args [][]byte) (pos []int) {
	at := 0
	for i := 2; i < len(args); i++ {
		switch left := len(args) - i - 1; {
		case command.IsWord(args[i], "limit"):
			i += 2
		case command.IsWord(args[i], "get"), command.IsWord(args[i], "by"):
			i++
		case command.IsWord(args[i], "store") && left > 0:
			i++ // skip the key, which may be spelled like a keyword
			at = i
		}
	}
	if at > 0 {
		pos = append(pos, at)
	}
	return pos
}

func sortKeys(args [][]byte, dst []int) ([]int, error) {
	return append(append(dst, 1), sortStoreKey(args)...), nil
}

// sortROKeys is the Row.Keys of SORT_RO. It keeps calls off the single-key fast path, since patterns read other keys.
func sortROKeys(_ [][]byte, dst []int) ([]int, error) { return append(dst, 1), nil }
