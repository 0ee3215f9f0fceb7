package follow

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/client"
)

// commandTable is a server's reply to COMMAND, by upper-case name. A subcommand's name is like XGROUP|CREATE.
type commandTable map[string]commandInfo

type commandInfo struct {
	write             bool
	movableKeys       bool // first, last and step do not find all keys
	first, last, step int  // positions of the keys; a negative last counts from the end
}

func loadCommands(ctx context.Context, server *peer) (commandTable, error) {
	reply, err := server.do(ctx, "COMMAND")
	if err != nil {
		return nil, fmt.Errorf("COMMAND: %w", err)
	}
	table := commandTable{}
	table.add(reply.Elems)
	return table, nil
}

func (t commandTable) add(rows []client.Value) {
	const name, flags, first, last, step, subcommands = 0, 2, 3, 4, 5, 9
	for _, row := range rows {
		switch f := row.Elems; {
		case len(f) > subcommands && len(f[subcommands].Elems) > 0:
			t.add(f[subcommands].Elems)
		case len(f) > step:
			t[strings.ToUpper(f[name].Str)] = commandInfo{
				write: hasFlag(f[flags], "write"), movableKeys: hasFlag(f[flags], "movablekeys"),
				first: int(f[first].Int), last: int(f[last].Int), step: int(f[step].Int),
			}
		}
	}
}

func hasFlag(flags client.Value, flag string) bool {
	return slices.ContainsFunc(flags.Elems, func(v client.Value) bool { return v.Str == flag })
}

// lookup returns the zero value for an unknown command.
func (t commandTable) lookup(args []string) commandInfo {
	if info, ok := t[args[0]]; ok {
		return info
	}
	return t[args[0]+"|"+word(args, 1)]
}

// keys returns the keys at fixed positions.
func (info commandInfo) keys(args []string) (keys []string) {
	last := info.last
	if last < 0 {
		last += len(args)
	}
	for i := info.first; i > 0 && i <= min(last, len(args)-1); i += max(info.step, 1) {
		keys = append(keys, args[i])
	}
	return keys
}

// word returns an argument in upper case, or "" if there is none.
func word(args []string, i int) string {
	if i >= len(args) {
		return ""
	}
	return strings.ToUpper(args[i])
}

// number returns a non-negative argument, or -1 if there is none.
func number(args []string, i int) int {
	n, err := strconv.ParseUint(word(args, i), 10, 31)
	if err != nil {
		return -1
	}
	return int(n)
}

// describe names a command in an error, up to its first key. It leaves out values, which may be secret.
func describe(args []string) string {
	shown := 2
	if slices.Contains([]string{"XGROUP", "BITOP", "MSETEX", "PFDEBUG"}, args[0]) {
		shown = 3
	}
	text := strings.Trim(fmt.Sprintf("%.40q", args[0]), `"`)
	for _, arg := range args[1:min(shown, len(args))] {
		text += fmt.Sprintf(" %.200q", arg)
	}
	return text
}
