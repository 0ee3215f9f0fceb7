package command

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// These predicates for [If] recognize new options of commands in which keys, fields or patterns may look like one.

// aggregatesCount returns the predicate for a union or intersection with numkeys at the given position.
func aggregatesCount(numKeysAt int) func(args [][]byte) bool {
	return func(args [][]byte) bool {
		rest := args[numKeysAt+1:]
		n, ok := store.ParseInt(args[numKeysAt])
		return ok && n > 0 && n < int64(len(rest)) && HasOption(rest[n:], "count", "")
	}
}

func hasNoScores(args [][]byte) bool { return HasOption(args[3:], "noscores", "match") }

// HasOption reports whether word is among the options, other than as the value of the option withText.
func HasOption(options [][]byte, word, withText string) bool {
	for i := 0; i < len(options); i++ {
		if IsWord(options[i], word) {
			return true
		}
		if IsWord(options[i], withText) {
			i++
		}
	}
	return false
}

// aroundFields returns the arguments between the key and the FIELDS clause, and those after the clause.
func aroundFields(args [][]byte, width int64) (before, after [][]byte) {
	args = args[2:]
	at := slices.IndexFunc(args[:len(args)-1], func(arg []byte) bool { return IsWord(arg, "fields") })
	if at < 0 {
		return nil, nil
	}
	fields, errText := countedFields(args[at+1:], width, errFieldsCount)
	if errText != "" {
		return nil, nil
	}
	return args[:at], args[at+2+len(fields):]
}

// hasFreeOptionOrder recognizes an HGETEX or HEXPIRE with options after the fields, or with a repeated condition.
func hasFreeOptionOrder(args [][]byte) bool {
	before, after := aroundFields(args, 1)
	return len(before) > 2 || len(after) > 0
}

func isNewHsetex(args [][]byte) bool {
	before, after := aroundFields(args, 2)
	return len(after) > 0 || HasOption(before, "nx", "") || HasOption(before, "xx", "")
}
