package command

import "github.com/ringcache/ringcache/server/internal/command/acl"

// SortRefusal returns the error for a SORT that looks up keys by a BY or GET pattern, unless user may read all keys. It
// returns "" for all other calls. As in Redis, this is an error of the command, which ACL DRYRUN and ACL LOG ignore.
func SortRefusal(user *acl.User, row *Row, args [][]byte) string {
	if !row.Has(sorts) {
		return ""
	}
	option := firstSortLookup(args)
	if option == "" || MayReadAnyKey(user, row, args) {
		return ""
	}
	return "ERR " + option + " option of SORT denied due to insufficient ACL permissions."
}

// firstSortLookup returns the first option of a SORT that reads other keys, or "".
func firstSortLookup(args [][]byte) string {
	for i := 2; i < len(args)-1; i++ {
		switch {
		case IsWord(args[i], "get"):
			return "GET"
		case IsWord(args[i], "by") && parseSortPattern(args[i+1]).star:
			return "BY"
		case IsWord(args[i], "by"), IsWord(args[i], "store"):
			i++
		case IsWord(args[i], "limit"):
			i += 2
		}
	}
	return ""
}
