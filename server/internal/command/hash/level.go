package hash

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
)

// These predicates for Row.Needs recognize new options, although a field may look like one.

// aroundFields returns the arguments between the key and the FIELDS clause, and those after the clause.
func aroundFields(args [][]byte, width int64) (before, after [][]byte) {
	args = args[2:]
	at := slices.IndexFunc(args[:len(args)-1], func(arg []byte) bool { return command.IsWord(arg, "fields") })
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
	return len(after) > 0 || command.HasOption(before, "nx", "") || command.HasOption(before, "xx", "")
}
