package command

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
	"github.com/ringcache/ringcache/server/resp"
)

var redacted = []byte("(redacted)")

// SlowlogArgs returns a truncated and redacted copy of args for the slow log.
func (r *Row) SlowlogArgs(args [][]byte) [][]byte {
	if r.IsTransaction() {
		return transactionSlowlogArgs(args)
	}
	return slowlog.TruncateArgs(len(args), func(i int) []byte {
		switch {
		case i == 0 && r.IsInternal():
			return []byte(Upper(r.fullName))
		case r.Secret != nil && r.Secret(args, i):
			return redacted
		}
		return args[i]
	})
}

// SlowlogArgsOfRaw is [Row.SlowlogArgs] for an encoded request without secrets. It parses only what it keeps.
func SlowlogArgsOfRaw(raw []byte) [][]byte {
	n, rest, _ := resp.ParseArray(raw)
	return slowlog.TruncateArgs(max(n, 0), func(int) (arg []byte) {
		arg, rest, _ = resp.CutArg(rest)
		return arg
	})
}

// transactionSlowlogArgs returns EXEC followed by the name and first argument of each queued command.
func transactionSlowlogArgs(args [][]byte) [][]byte {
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
	return slowlog.TruncateArgs(n, func(i int) []byte { return first[i] })
}
