package command

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
)

var redacted = []byte("(redacted)")

// Shown copies what the slow log shows of a call: not too much, and no secrets.
func (r *Row) Shown(args [][]byte) [][]byte {
	if r.IsTransaction() {
		return shownTransaction(args)
	}
	return slowlog.Cut(len(args), func(i int) []byte {
		switch {
		case i == 0 && r.IsInner():
			return []byte(upper(r.full))
		case r.Secret != nil && r.Secret(args, i):
			return redacted
		}
		return args[i]
	})
}

// shownTransaction is EXEC with one argument for each of its commands, which has the command's name and its first argument.
func shownTransaction(args [][]byte) [][]byte {
	first, n := [][]byte{[]byte("EXEC")}, 1
	for p := readPlan(args); p.next(); {
		if p.watched() {
			continue
		}
		if n++; n <= slowlog.MaxArgs {
			line := slices.Clone(p.args[0])
			if len(p.args) > 1 {
				line = append(append(line, ' '), p.args[1][:min(len(p.args[1]), slowlog.MaxArgBytes/2)]...)
			}
			first = append(first, line)
		}
	}
	return slowlog.Cut(n, func(i int) []byte { return first[i] })
}
