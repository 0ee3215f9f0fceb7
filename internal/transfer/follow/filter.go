package follow

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/psync"
)

var errCrossesFilter = errors.New("it changes selected keys, and also uses keys that the filter may leave out: widen the filter")

// commandFilter reduces commands to their effect on the selected keys. It asks the source where the keys are, so that
// it can also leave out the commands of modules.
type commandFilter struct {
	transfer.Filter
	source   *peer
	commands commandTable // the source's; loaded on first use
}

// apply returns the commands to run instead of c. It fails if their effect would depend on a key that the target lacks.
func (f *commandFilter) apply(ctx context.Context, c psync.Command) ([]psync.Command, error) {
	if f.All() {
		return keepIf(true, c), nil
	}
	switch args := c.Args; args[0] {
	case "FLUSHALL":
		flushes := keepIf(len(f.Databases) == 0, c)
		for _, db := range f.Databases {
			flushes = append(flushes, psync.Command{DB: db, Args: []string{"FLUSHDB"}})
		}
		return flushes, nil
	case "FLUSHDB":
		return keepIf(f.Database(c.DB), c), nil
	case "SWAPDB":
		first, second := f.Database(number(args, 1)), f.Database(number(args, 2))
		if first != second {
			return nil, errCrossesFilter
		}
		return keepIf(first, c), nil
	case "DEL", "UNLINK", "PFCOUNT":
		return f.split(c, 1), nil
	case "MSET", "MSETNX": // a condition has held for all keys, or the source would not have sent the command
		return f.split(c, 2), nil
	case "JSON.MSET":
		return f.split(c, 3), nil
	case "MSETEX":
		return f.splitMSetEx(c)
	case "RENAME", "RENAMENX", "MOVE", "COPY":
		return f.relocate(c)
	}
	keep, err := f.selectsCommand(ctx, c)
	return keepIf(keep, c), err
}

func keepIf(keep bool, c psync.Command) []psync.Command {
	if !keep {
		return nil
	}
	return []psync.Command{c}
}

func (f *commandFilter) selects(db int, key string) bool { return f.Key(db, []byte(key)) }

// selectGroups filters groups of size arguments, each of which begins with a key.
func (f *commandFilter) selectGroups(db int, args []string, size int) (kept []string) {
	for group := range slices.Chunk(args, size) {
		if f.selects(db, group[0]) {
			kept = append(kept, group...)
		}
	}
	return kept
}

func (f *commandFilter) split(c psync.Command, size int) []psync.Command {
	c.Args = slices.Concat(c.Args[:1], f.selectGroups(c.DB, c.Args[1:], size))
	return keepIf(len(c.Args) > 1, c)
}

func (f *commandFilter) splitMSetEx(c psync.Command) ([]psync.Command, error) {
	n := number(c.Args, 1)
	if n < 1 || n > (len(c.Args)-2)/2 {
		return nil, psync.ErrMalformed
	}
	pairs, options := f.selectGroups(c.DB, c.Args[2:2+2*n], 2), c.Args[2+2*n:]
	c.Args = slices.Concat([]string{"MSETEX", strconv.Itoa(len(pairs) / 2)}, pairs, options)
	return keepIf(len(pairs) > 0, c), nil
}

// relocate filters a command that gives a whole value another name or database.
func (f *commandFilter) relocate(c psync.Command) ([]psync.Command, error) {
	if len(c.Args) < 3 {
		return nil, psync.ErrMalformed
	}
	db, key := c.DB, c.Args[2]
	if c.Args[0] == "MOVE" {
		db, key = number(c.Args, 2), c.Args[1]
	}
	for i := 3; i < len(c.Args); i++ {
		if word(c.Args, i) == "DB" {
			db = number(c.Args, i+1)
		}
	}
	switch from, to := f.selects(c.DB, c.Args[1]), f.selects(db, key); {
	case from == to:
		return keepIf(to, c), nil
	case to:
		return nil, errCrossesFilter
	}
	return keepIf(c.Args[0] != "COPY", psync.Command{DB: c.DB, Args: []string{"DEL", c.Args[1]}}), nil
}

// selectsCommand decides on a command that cannot be split, and stays within its database.
func (f *commandFilter) selectsCommand(ctx context.Context, c psync.Command) (bool, error) {
	if !f.Database(c.DB) || len(f.Match)+len(f.Exclude) == 0 {
		return f.Database(c.DB), nil
	}
	keys, err := f.keys(ctx, c.Args)
	if err != nil {
		return false, err
	}
	switch selected := len(f.selectGroups(c.DB, keys, 1)); {
	case selected == len(keys) && !sortsByPattern(c.Args):
		return true, nil
	case selected == 0:
		return false, nil
	}
	reply, err := f.source.do(ctx, append([]string{"COMMAND", "GETKEYSANDFLAGS"}, c.Args...)...)
	if err != nil || len(reply.Elems) == 0 { // as before Redis 7.0
		return false, errCrossesFilter
	}
	for _, key := range reply.Elems {
		if len(key.Elems) != 2 || f.selects(c.DB, key.Elems[0].Str) && !hasFlag(key.Elems[1], "RO") {
			return false, errCrossesFilter
		}
	}
	return false, nil // it only reads the selected keys
}

func (f *commandFilter) keys(ctx context.Context, args []string) (keys []string, err error) {
	if f.commands == nil {
		if f.commands, err = loadCommands(ctx, f.source); err != nil {
			return nil, err
		}
	}
	if info := f.commands.lookup(args); !info.movableKeys {
		return info.keys(args), nil
	}
	reply, err := f.source.do(ctx, append([]string{"COMMAND", "GETKEYS"}, args...)...)
	if err != nil {
		return nil, fmt.Errorf("COMMAND GETKEYS: %w", err)
	}
	for _, key := range reply.Elems {
		keys = append(keys, key.Str)
	}
	return keys, nil
}

// sortsByPattern reports whether a command is a SORT that reads keys which it does not name.
func sortsByPattern(args []string) bool {
	for i := 2; args[0] == "SORT" && i+1 < len(args); i++ {
		if option := word(args, i); (option == "BY" || option == "GET") && strings.Contains(args[i+1], "*") {
			return true
		}
	}
	return false
}
