package command

import (
	"errors"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

func scriptRows() []*Row {
	const (
		reads  = NoScript | SkipMonitor | NoMandatoryKeys | Stale | MovableKeys | ReadOnly
		writes = NoScript | SkipMonitor | NoMandatoryKeys | Stale | MovableKeys | MayReplicate | Write | FreesMemory
	)
	row := func(name, since, what string, flags Flag, fn Func) *Row {
		spec := KeySpec{Flags: KeyRW | KeyAccess | KeyUpdate, Search: SearchIndex, Index: 2, Find: FindKeyNum, FirstKeyN: 1, KeyStep: 1}
		if flags&Write == 0 {
			spec.Flags = KeyRO | KeyAccess
		}
		if flags&bySHA == 0 {
			notes := "We cannot tell how the keys will be used so we assume the worst, RW and UPDATE"
			if flags&Write == 0 {
				notes = "We cannot tell how the keys will be used so we assume the worst, RO and ACCESS"
			}
			spec = spec.WithNotes(notes)
		}
		return &Row{
			Name: name, Arity: -3, Flags: flags | scripted, Keys: scriptKeys, ACL: []string{"scripting"}, Specs: []KeySpec{spec},
			Group: "scripting", Since: since, Complexity: "Depends on the script",
			Params: []Param{StrParam(what), IntParam("numkeys"), KeyParam("key", 0).Opt().Repeated(), StrParam("arg").Opt().Repeated()},
			Fn:     fn,
		}
	}
	rows := []*Row{
		row("eval", "2.6.0", "script", writes, eval),
		row("eval_ro", "7.0.0", "script", reads, eval),
		row("evalsha", "2.6.0", "sha1", writes|bySHA, eval),
		row("evalsha_ro", "7.0.0", "sha1", reads|bySHA, eval),
		row("fcall", "7.0.0", "function", writes|callsFunction, callFunction),
		row("fcall_ro", "7.0.0", "function", reads|callsFunction, callFunction),
	}
	rows[4].Keys, rows[5].Keys = functionKeys, functionKeys
	for i, summary := range []string{
		"Runs a Lua script.",
		"Runs a read-only Lua script.",
		"Runs a cached script, given its SHA1 digest.",
		"Runs a cached read-only script, given its SHA1 digest.",
		"Calls a function.",
		"Calls a read-only function.",
	} {
		rows[i].Summary = summary
	}
	return append(rows, scriptRow(), functionRow())
}

var (
	errKeysNumber   = errors.New(resp.ErrNotInteger)
	errKeysMany     = errors.New("ERR Number of keys can't be greater than number of args")
	errKeysNegative = errors.New("ERR Number of keys can't be negative")
	errKeysBad      = errors.New("ERR Bad number of keys provided")
)

// functionKeys is scriptKeys with FCALL's error text.
func functionKeys(args [][]byte, dst []int) ([]int, error) {
	dst, err := scriptKeys(args, dst)
	if errors.Is(err, errKeysNumber) {
		err = errKeysBad
	}
	return dst, err
}

// scriptKeys finds the keys of a script or a function.
func scriptKeys(args [][]byte, dst []int) ([]int, error) {
	n, ok := store.ParseInt(args[2])
	switch {
	case !ok:
		return dst, errKeysNumber
	case n > int64(len(args)-3):
		return dst, errKeysMany
	case n < 0:
		return dst, errKeysNegative
	}
	for i := range int(n) {
		dst = append(dst, 3+i)
	}
	return dst, nil
}
