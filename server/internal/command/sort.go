package command

import (
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

func sortRows() []*Row {
	r := sortRow(Row{
		Name: "sort", Flags: Write | DenyOOM | StoresResult | MovableKeys, Since: "1.0.0",
		Summary:    "Sorts a list, set or sorted set, and returns or stores the result.",
		Keys:       sortKeys,
		EventClass: store.EventList, Event: "sortstore", ExtraBytes: CopyCost, Fn: runSort,
	})
	r.Specs = append(r.Specs, KeySpec{
		Notes: "The key after `STORE`, at any position",
		Flags: KeyOW | KeyUpdate, Positions: sortStoreKey,
	})
	r.Params = append(r.Params, KeyParam("destination", 2).WithToken("STORE").Opt())
	ro := sortRow(Row{
		Name: "sort_ro", Flags: ReadOnly | MovableKeys, Since: "7.0.0",
		Summary: "Sorts the elements of a list, set or sorted set.",
		Keys:    sortROKeys, Fn: runSort,
	})
	return []*Row{r, ro}
}

// sortRow fills in what both rows share.
func sortRow(r Row) *Row {
	r.Arity, r.FirstKey, r.LastKey, r.KeyStep = -2, 1, 1, 1
	r.Patterns = &KeyPatterns{FirstLookup: firstSortLookup, LeaveSlot: patternsLeaveSlot, FromScript: markFromScript}
	r.Group, r.ACL = "generic", []string{"set", "sortedset", "list", "dangerous"}
	r.Complexity = "O(N+M*log(M)) to return M of N elements, or O(N) without sorting"
	r.Specs = []KeySpec{
		OneKeySpec(KeyRO|KeyAccess, 1),
		{
			Notes: "The keys that the `BY` and `GET` patterns refer to",
			Flags: KeyRO | KeyAccess,
		},
	}
	r.Params = []Param{
		KeyParam("key", 0),
		Param{Name: "by-pattern", Display: "pattern", Type: TypePattern, Spec: 1}.WithToken("BY").Opt(),
		BlockParam("limit", IntParam("offset"), IntParam("count")).WithToken("LIMIT").Opt(),
		Param{Name: "get-pattern", Display: "pattern", Type: TypePattern, Spec: 1, MultipleToken: true}.WithToken("GET").Opt().Repeated(),
		OrderParam(),
		TokenParam("sorting", "ALPHA").Opt(),
	}
	r.Note = "`ALPHA` compares bytes and ignores the locale."
	return &r
}

// sortStoreKey finds the key that SORT stores to: the last one named.
func sortStoreKey(args [][]byte) (pos []int) {
	at := 0
	for i := 2; i < len(args); i++ {
		switch left := len(args) - i - 1; {
		case IsWord(args[i], "limit"):
			i += 2
		case IsWord(args[i], "get"), IsWord(args[i], "by"):
			i++
		case IsWord(args[i], "store") && left > 0:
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
