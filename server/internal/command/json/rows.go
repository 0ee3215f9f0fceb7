package json

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/json/jsonpath"
)

const (
	reads   = command.ReadOnly | command.Superlinear
	changes = command.Write | command.Superlinear
	grows   = changes | command.DenyOOM | command.Amplifies

	// Redis declares only RO and RW. The other flags make the read and write permissions of ACLs apply.
	readKey   = command.KeyRO | command.KeyAccess
	updateKey = command.KeyRW | command.KeyUpdate
	insertKey = command.KeyRW | command.KeyInsert
	deleteKey = command.KeyRW | command.KeyDelete

	readComplexity  = "O(N) for N visited or returned values"
	writeComplexity = "O(N) for a document of N bytes, which are only moved if one value matches"
)

var (
	keyParam   = command.KeyParam("key", 0)
	pathParam  = command.StrParam("path")
	valueParam = command.StrParam("value")
)

func choice(name string, tokens ...string) command.Param {
	choices := make([]command.Param, len(tokens))
	for i, token := range tokens {
		choices[i] = command.TokenParam(strings.ToLower(token), token)
	}
	return command.OneOf(name, choices...).Opt()
}

// oneKey completes the row of a command whose arguments are a key and then params.
func oneKey(r *command.Row, key command.KeyFlag, fn handler, params ...command.Param) *command.Row {
	at := max(r.FirstKey, 1)
	r.FirstKey, r.LastKey, r.KeyStep = at, at, 1
	r.Specs = []command.KeySpec{command.OneKeySpec(key, at)}
	r.Params = append([]command.Param{keyParam}, params...)
	if r.Fn, r.Complexity = reading(fn), readComplexity; r.Has(command.Write) {
		r.Fn, r.Complexity, r.Event = writing(fn), writeComplexity, cmp.Or(r.Event, r.Name)
	}
	if r.BoundedIf == nil {
		r.BoundedIf = func(args [][]byte) bool { return len(args) <= at+1 || !jsonpath.MayBranch(args[at+1]) }
	}
	return r
}

// hasFewPlainArgs is the BoundedIf of commands with options. It allows a few paths, but no formatting.
func hasFewPlainArgs(args [][]byte) bool {
	const maxArgs = 8
	return len(args) <= maxArgs && !slices.ContainsFunc(args[2:], func(arg []byte) bool {
		return jsonpath.MayBranch(arg) || command.IndexOfWord([]string{"indent", "newline", "space"}, arg) >= 0
	})
}

func msetIsBounded(args [][]byte) bool {
	for i := 2; i < len(args); i += triplet {
		if jsonpath.MayBranch(args[i]) {
			return false
		}
	}
	return true
}

// Rows implements command.ValueType. Their Since is a version of RedisJSON.
func (Type) Rows() []*command.Row {
	return slices.Concat(documentRows(), multiKeyRows(), scalarRows(), arrayRows(), inspectionRows())
}

func documentRows() []*command.Row {
	text := func(name string) command.Param { return command.StrParam(name).WithToken(strings.ToUpper(name)).Opt() }
	return []*command.Row{
		oneKey(&command.Row{
			Name: "json.get", Arity: -2, Flags: reads, Since: "1.0.0", BoundedIf: hasFewPlainArgs,
			Summary: "Returns the values at paths as JSON text.",
		}, readKey, (*call).get, text("indent"), text("newline"), text("space"),
			choice("format", "STRING", "EXPAND1", "EXPAND").WithToken("FORMAT"), pathParam.Opt().Repeated()),
		oneKey(&command.Row{
			Name: "json.set", Arity: -4, Flags: grows, Since: "1.0.0", Parse: parseOnWorker((*call).parseSetValue),
			Summary: "Creates a document, replaces the values at a path, or adds a member.",
			Note:    "FPHA rounds arrays of numbers, but does not change how they are stored.",
		}, updateKey, (*call).set, pathParam, valueParam, choice("condition", "NX", "XX"),
			choice("fpha", "FP16", "BF16", "FP32", "FP64").WithToken("FPHA")),
		oneKey(&command.Row{
			Name: "json.merge", Arity: -4, Flags: grows, Since: "2.6.0", Parse: parseOnWorker((*call).parseSetValue),
			Summary: "Applies a merge patch to the values at a path.",
		}, updateKey, (*call).merge, pathParam, valueParam),
		oneKey(&command.Row{
			Name: "json.del", Arity: -2, Flags: changes, Since: "1.0.0", Summary: "Deletes the values at a path.",
		}, deleteKey, (*call).del, pathParam.Opt()),
		oneKey(&command.Row{
			Name: "json.forget", Arity: -2, Flags: changes, Since: "1.0.0", Summary: "Deletes the values at a path, like JSON.DEL.",
			Event: "json.del",
		}, deleteKey, (*call).del, pathParam.Opt()),
		oneKey(&command.Row{
			Name: "json.clear", Arity: -2, Flags: changes, Since: "2.0.0", Summary: "Empties the containers at a path, and sets numbers to 0.",
		}, deleteKey, (*call).clearValues, pathParam.Opt()),
	}
}

func multiKeyRows() []*command.Row {
	return []*command.Row{
		{
			Name: "json.mget", Arity: -3, Flags: reads, FirstKey: 1, LastKey: -2, KeyStep: 1, Since: "1.0.0",
			Summary: "Returns the values at a path in several documents.", Complexity: readComplexity,
			Specs:     []command.KeySpec{command.RangeSpec(readKey, 1, -2, 1)},
			Params:    []command.Param{keyParam.Repeated(), pathParam},
			Fanout:    command.Fanout{Split: command.SplitKeys, Join: command.JoinKeys, MayBeAtomic: true},
			BoundedIf: func(args [][]byte) bool { return !jsonpath.MayBranch(args[len(args)-1]) },
			Fn:        reading((*call).mget),
		},
		{
			Name: "json.mset", Arity: -4, Flags: grows, FirstKey: 1, LastKey: -1, KeyStep: triplet, Since: "2.6.0",
			Summary: "Sets paths in several documents atomically.", Complexity: "That of JSON.SET for each path",
			Note:      "As in Redis, paths refer to the documents as they were before the command.",
			Specs:     []command.KeySpec{command.RangeSpec(updateKey, 1, -1, triplet)},
			Params:    []command.Param{command.BlockParam("triplet", keyParam, pathParam, valueParam).Repeated()},
			Fanout:    command.Fanout{Strategy: command.InPartsIfValid, Join: command.JoinOK, Check: multiKey((*call).checkMset)},
			BoundedIf: msetIsBounded,
			Fn:        multiKey((*call).mset),
		},
	}
}

func scalarRows() []*command.Row {
	number := func(name, summary string, op arithmetic) *command.Row {
		return oneKey(&command.Row{Name: name, Arity: 4, Flags: changes, Since: "1.0.0", Summary: summary},
			updateKey|command.KeyAccess, op.handle, pathParam, command.TypedParam("value", command.TypeDouble))
	}
	return []*command.Row{
		number("json.numincrby", "Adds to the numbers at a path.", addition),
		number("json.nummultby", "Multiplies the numbers at a path.", multiplication),
		number("json.numpowby", "Raises the numbers at a path to a power.", exponentiation),
		oneKey(&command.Row{
			Name: "json.toggle", Arity: 3, Flags: changes, Since: "2.0.0", Summary: "Negates the Booleans at a path.",
		}, updateKey|command.KeyAccess, (*call).toggle, pathParam),
		oneKey(&command.Row{
			Name: "json.strappend", Arity: -3, Flags: grows, Since: "1.0.0", Summary: "Appends to the strings at a path.",
		}, insertKey, (*call).strAppend, pathParam.Opt(), valueParam),
	}
}

func arrayRows() []*command.Row {
	index, start, stop := command.IntParam("index"), command.IntParam("start"), command.IntParam("stop")
	return []*command.Row{
		oneKey(&command.Row{
			Name: "json.arrappend", Arity: -3, Flags: grows, Since: "1.0.0", Parse: parseOnWorker((*call).parseAppended),
			Summary: "Appends values to the arrays at a path.",
		}, insertKey, (*call).arrAppend, pathParam, valueParam.Repeated()),
		oneKey(&command.Row{
			Name: "json.arrinsert", Arity: -5, Flags: grows, Since: "1.0.0", Summary: "Inserts values into the arrays at a path.",
		}, insertKey, (*call).arrInsert, pathParam, index, valueParam.Repeated()),
		oneKey(&command.Row{
			Name: "json.arrpop", Arity: -2, Flags: changes, Since: "1.0.0", BoundedIf: hasFewPlainArgs,
			Summary: "Removes and returns an element of the arrays at a path.",
		}, deleteKey|command.KeyAccess, (*call).arrPop, choice("format", "STRINGS", "EXPAND1", "EXPAND").WithToken("FORMAT"),
			command.BlockParam("element", pathParam, index.Opt()).Opt()),
		oneKey(&command.Row{
			Name: "json.arrtrim", Arity: 5, Flags: changes, Since: "1.0.0", Summary: "Keeps only a range of the arrays at a path.",
		}, deleteKey, (*call).arrTrim, pathParam, start, stop),
		oneKey(&command.Row{
			Name: "json.arrindex", Arity: -4, Flags: reads, Since: "1.0.0", Summary: "Finds a value in the arrays at a path.",
		}, readKey, (*call).arrIndex, pathParam, valueParam, command.BlockParam("range", start, stop.Opt()).Opt()),
	}
}

func inspectionRows() []*command.Row {
	read := func(name, summary string, fn handler) *command.Row {
		return oneKey(&command.Row{Name: name, Arity: -2, Flags: reads, Since: "1.0.0", Summary: summary}, readKey, fn, pathParam.Opt())
	}
	return []*command.Row{
		read("json.type", "Returns the types of the values at a path.", (*call).typeOf),
		read("json.strlen", "Returns the lengths in bytes of the strings at a path.", (*call).strLen),
		read("json.arrlen", "Returns the lengths of the arrays at a path.", (*call).arrLen),
		read("json.objlen", "Counts the members of the objects at a path.", (*call).objLen),
		read("json.objkeys", "Returns the member names of the objects at a path.", (*call).objKeys),
		read("json.resp", "Returns the values at a path as nested RESP arrays.", (*call).asRESP),
		{
			Name: "json.debug", Arity: -2, Since: "1.0.0", Summary: "Inspects JSON documents.", Complexity: "Depends on the subcommand",
			Sub: []*command.Row{
				{Name: "help", Arity: -2, Since: "1.0.0", Summary: "Lists the subcommands.", Complexity: "O(1)", Route: command.Local, Fn: debugHelp},
				oneKey(&command.Row{
					Name: "memory", Arity: -3, Flags: reads, FirstKey: 2, Since: "1.0.0", Summary: "Returns the stored bytes of the values at a path.",
				}, readKey, (*call).debugMemory, pathParam.Opt()),
			},
		},
	}
}
