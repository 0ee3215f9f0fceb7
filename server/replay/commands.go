package replay

import (
	"bytes"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/scripting/engine"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/resp"
)

const (
	// Databases is the number of databases of Commands.
	Databases = store.Databases
	// residentBytes is how much memory Commands takes before it continues in a temporary file.
	residentBytes = 64 << 20
	// maxLibraryBytes limits the source of all function libraries at any time. A cluster accepts less.
	maxLibraryBytes = 32 << 20
	// maintainEvery is the number of commands after which the memory of deleted values is freed.
	maintainEvery = 4096
)

// ErrUnknownCommand is the error for a command that is unknown, or is no write.
var ErrUnknownCommand = errors.New("ringcache has no such write command")

// Commands is a scratch keyspace that runs write commands. As in a Redis that loads its files, nothing expires. It is
// not safe for concurrent use.
type Commands struct {
	keys         *Keyspace
	ctx          command.Ctx
	calls        int
	positions    []int
	libraries    map[string][]byte // source by name
	libraryBytes int
}

// NewCommands returns an empty keyspace, which must be closed. spoolDir is as in [Keyspace].
func NewCommands(spoolDir string) *Commands {
	k, seed := New(), maphash.MakeSeed()
	k.SpoolDir, k.spill.Dir, k.table.Limits.Restore = spoolDir, spoolDir, math.MaxInt
	k.ks = store.New(store.Options{
		Hash: func(key []byte) uint64 { return maphash.Bytes(seed, key) },
		Spill: func(m []byte) {
			if k.ks.MemoryUsed()+int64(len(m)) > residentBytes {
				k.spill.Back(m)
			}
		},
	})
	k.ks.SetImportMode(true)
	for slot := range uint16(store.Slots) {
		k.wanted.Add(slot)
	}
	env := command.Env{KS: k.ks, Table: k.table, SlotOf: ring.SlotOf}
	env.HasImage = func(_, _ []byte) bool { return true } // lets SORT read keys of any slot
	return &Commands{keys: k, ctx: command.NewCtx(env), libraries: map[string][]byte{}}
}

// Close frees the keys.
func (c *Commands) Close() { c.keys.Close() }

// Keys passes the keys that a command names to visit. anyKey means that it may also use others.
func (c *Commands) Keys(args [][]byte, visit func(key []byte)) (anyKey bool, err error) {
	if command.IsWord(args[0], "function") {
		return false, nil
	}
	row, err := c.lookup(args)
	if err != nil {
		return false, err
	}
	for _, i := range c.positions {
		visit(args[i])
	}
	return !row.Keyed() || row.Name == "sort", nil
}

// lookup returns the row of a write, and sets c.positions.
func (c *Commands) lookup(args [][]byte) (row *command.Row, err error) {
	switch row = c.keys.table.Lookup(args); {
	case row == nil, !replays(row):
		return nil, ErrUnknownCommand
	case !row.ArityOK(len(args)):
		return nil, errors.New("wrong number of arguments")
	}
	c.positions, err = row.KeyPositions(args, c.positions[:0])
	return row, err
}

// replays reports whether a command changes keys, and needs nothing else of a node.
func replays(row *command.Row) bool {
	switch row.Name {
	case "flushall", "flushdb", "swapdb", "pfcount": // the last caches its result in the value
		return true
	case "migrate":
		return false
	}
	return row.Has(command.Write) && row.Keyed() && !row.RunsScript()
}

// Run runs a command in a database below Databases. An error reply becomes the error, but see [IsReplicatedError].
func (c *Commands) Run(db int, args [][]byte) error {
	if command.IsWord(args[0], "function") {
		return c.changeLibraries(args)
	}
	row, err := c.lookup(args)
	if err != nil {
		return err
	}
	var slot uint16
	if len(c.positions) > 0 {
		slot = ring.SlotOf(args[c.positions[0]])
	}
	c.ctx.Load(command.Caller{DB: db, Proto: 2}, nil, args, slot, c.ctx.Out.B[:0])
	c.ctx.Now = time.Now().UnixMilli()
	if c.ctx.Execute(row) != command.Done {
		return ErrUnknownCommand
	}
	if c.calls++; c.calls%maintainEvery == 0 {
		c.keys.ks.MaintainSlice(maintainBudget)
	}
	if resp.IsError(c.ctx.Out.B) {
		if text := string(bytes.TrimSpace(c.ctx.Out.B[1:])); !slices.Contains(row.ReplicatedErrors, text) {
			return errors.New(text)
		}
	}
	return nil
}

// Restore creates a key from a payload of DUMP. expireAt is in Unix milliseconds, or 0.
func (c *Commands) Restore(db int, key, payload []byte, expireAt int64) error {
	return c.Run(db, [][]byte{[]byte("restore"), key, strconv.AppendInt(nil, expireAt, 10), payload, []byte("absttl")})
}

// Dump is [Keyspace.Dump], but includes what has expired.
func (c *Commands) Dump(emit func(Key) error) error { return c.keys.Dump(0, emit) }

// Libraries returns the sources of the function libraries, ordered by name.
func (c *Commands) Libraries() (sources [][]byte) {
	for _, name := range slices.Sorted(maps.Keys(c.libraries)) {
		sources = append(sources, c.libraries[name])
	}
	return sources
}

// AddLibrary adds or replaces a function library. It does not run it.
func (c *Commands) AddLibrary(source []byte) error {
	name, err := engine.LibraryName(source)
	if err != nil {
		return err
	}
	if c.deleteLibrary(name); c.libraryBytes+len(source) > maxLibraryBytes {
		return fmt.Errorf("the function libraries exceed %d bytes", maxLibraryBytes)
	}
	c.libraries[name] = bytes.Clone(source)
	c.libraryBytes += len(source)
	return nil
}

func (c *Commands) deleteLibrary(name string) {
	c.libraryBytes -= len(c.libraries[name])
	delete(c.libraries, name)
}

// changeLibraries runs FUNCTION. The command has succeeded on its server, so conflicts need no check.
func (c *Commands) changeLibraries(args [][]byte) error {
	if len(args) < 2 {
		return ErrUnknownCommand
	}
	sub, last := strings.ToLower(string(args[1])), args[len(args)-1]
	if sub == "flush" || sub == "restore" && command.IsWord(last, "flush") {
		c.libraries, c.libraryBytes = map[string][]byte{}, 0
	}
	switch {
	case sub == "flush":
	case sub == "delete":
		c.deleteLibrary(string(last))
	case sub == "load":
		return c.AddLibrary(last)
	case sub == "restore" && len(args) > 2:
		return c.restoreLibraries(args[2])
	default:
		return ErrUnknownCommand
	}
	return nil
}

func (c *Commands) restoreLibraries(payload []byte) error {
	r, err := rdb.Open(payload, maxLibraryBytes)
	for err == nil && r.Remaining() > 0 {
		if code, err := r.Raw(1); err != nil || rdb.Type(code[0]) != rdb.TypeFunction {
			return rdb.ErrFormat
		}
		var source []byte
		if source, err = r.String(nil); err == nil {
			err = c.AddLibrary(source)
		}
	}
	return err
}
