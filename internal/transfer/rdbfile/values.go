package rdbfile

import (
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/replay"
)

// layout describes one encoding of a type.
type layout struct {
	name        string // as TYPE replies; empty if the value starts with the name of a module's type
	unsupported string // why RESTORE refuses the type, if it does
	// skip reads to the end of the value, and reports whether it is a collection without elements.
	skip func(in *input) (empty bool)
}

// layoutOf returns the layout of a type that has passed [rdb.CheckCode]. It has no skip if t is an opcode.
func layoutOf(t rdb.Type, version uint16) *layout {
	switch valkey := rdb.IsValkey(version); {
	case valkey && t == rdb.TypeValkeyHash:
		return &valkeyHash
	case valkey && t == rdb.TypeValkeyPathHash:
		return &valkeyPathHash
	}
	return &layouts[t]
}

// describe reads a value, and sets e's Kind, Type, Reason, Elements and Size.
func (l *layout) describe(in *input, e *Entry) {
	e.Kind, e.Type, e.Reason = Key, l.name, l.unsupported
	if l.name == "" {
		if e.Type = moduleName(in); !replay.IsValueType(e.Type) {
			e.Reason, in.capture = noModules, nil
		}
	}
	in.elements, in.stringBytes = 0, 0
	if l.skip(in) {
		e.Kind = Empty
	}
	if e.Reason != "" {
		e.Kind = Unsupported
	}
	e.Elements, e.Size = int64(in.elements), int64(in.stringBytes)
}

// Sizes in bytes.
const (
	emptyZipmap   = 2
	emptyListpack = 7
	emptyIntset   = 8
	emptyZiplist  = 11

	wordSize     = 8 // a timestamp, a binary score, or a number in an array
	streamIDSize = 16
)

var layouts = [256]layout{
	rdb.TypeString:              {name: "string", skip: func(in *input) bool { in.skipString(); return false }},
	rdb.TypeList:                {name: "list", skip: counted(str)},
	rdb.TypeListZiplist:         {name: "list", skip: packed(emptyZiplist)},
	rdb.TypeListQuicklist:       {name: "list", skip: quicklist(packed(emptyZiplist))},
	rdb.TypeListQuicklist2:      {name: "list", skip: quicklist(quicklistNode)},
	rdb.TypeSet:                 {name: "set", skip: counted(str)},
	rdb.TypeSetIntset:           {name: "set", skip: packed(emptyIntset)},
	rdb.TypeSetListpack:         {name: "set", skip: packed(emptyListpack)},
	rdb.TypeZset:                {name: "zset", skip: counted(str, textScore)},
	rdb.TypeZset2:               {name: "zset", skip: counted(str, word)},
	rdb.TypeZsetZiplist:         {name: "zset", skip: packed(emptyZiplist)},
	rdb.TypeZsetListpack:        {name: "zset", skip: packed(emptyListpack)},
	rdb.TypeHash:                {name: "hash", skip: counted(str, str)},
	rdb.TypeHashZipmap:          {name: "hash", skip: packed(emptyZipmap)},
	rdb.TypeHashZiplist:         {name: "hash", skip: packed(emptyZiplist)},
	rdb.TypeHashListpack:        {name: "hash", skip: packed(emptyListpack)},
	rdb.TypeHashMetadataPreGA:   {name: "hash", skip: counted(number, str, str)},
	rdb.TypeHashListpackExPreGA: {name: "hash", skip: packed(emptyListpack)},
	rdb.TypeHashMetadata:        {name: "hash", skip: afterTimestamp(counted(number, str, str))},
	rdb.TypeHashListpackEx:      {name: "hash", skip: afterTimestamp(packed(emptyListpack))},
	rdb.TypeStreamListpacks:     {name: "stream", skip: stream(rdb.TypeStreamListpacks)},
	rdb.TypeStreamListpacks2:    {name: "stream", skip: stream(rdb.TypeStreamListpacks2)},
	rdb.TypeStreamListpacks3:    {name: "stream", skip: stream(rdb.TypeStreamListpacks3)},
	rdb.TypeStreamListpacks4:    {name: "stream", skip: stream(rdb.TypeStreamListpacks4)},
	rdb.TypeStreamListpacks5:    {name: "stream", skip: stream(rdb.TypeStreamListpacks5)},

	rdb.TypeArray:       {name: "array", skip: skipArray, unsupported: "arrays are not supported"},
	rdb.TypeModule:      {skip: skipModuleValue},
	rdb.TypeModulePreGA: {name: "module", skip: refuseOpaqueValue, unsupported: noModules},

	rdb.TypeBitmap:        {name: "bitmap", skip: skipBitmap, unsupported: "compressed bitmaps are not supported"},
	rdb.TypeSetListpackEx: {name: "set", skip: afterTimestamp(packed(emptyListpack)), unsupported: noMemberTTLs},
	rdb.TypeSetMetadata:   {name: "set", skip: afterTimestamp(counted(number, str)), unsupported: noMemberTTLs},
}

const noMemberTTLs = "TTLs of set members are not supported"

var (
	valkeyHash     = layout{name: "hash", skip: counted(str, str, word)}
	valkeyPathHash = layout{name: "pathhash", skip: counted(str, hashFields), unsupported: "path hashes are not supported"}
)

// The parts of an element.

func str(in *input)      { in.skipString() }
func number(in *input)   { in.length() }
func word(in *input)     { in.skip(wordSize) }
func streamID(in *input) { in.skip(streamIDSize) }

func hashFields(in *input) { skipElements(in, str, str) }

func textScore(in *input) {
	const firstSpecial = 253 // NaN and the infinities have no text
	if n := in.readByte(); n < firstSpecial {
		in.skip(uint64(n))
	}
}

// skipElements reads a count, and that many elements of the given parts.
func skipElements(in *input, parts ...func(*input)) (count uint64) {
	return in.each(func() {
		for _, part := range parts {
			part(in)
		}
	})
}

func counted(parts ...func(*input)) func(*input) bool {
	return func(in *input) bool {
		in.elements = skipElements(in, parts...)
		return in.elements == 0
	}
}

// packed is a collection in a single string, which has emptySize bytes if it has no elements.
func packed(emptySize uint64) func(*input) bool {
	return func(in *input) bool { return in.skipString() == emptySize }
}

func afterTimestamp(rest func(*input) bool) func(*input) bool {
	return func(in *input) bool {
		word(in)
		return rest(in)
	}
}

func quicklist(node func(*input) bool) func(*input) bool {
	return func(in *input) bool {
		empty := true
		in.each(func() { empty = node(in) && empty })
		return empty
	}
}

func quicklistNode(in *input) (empty bool) {
	const plain, listpack = 1, 2
	kind := in.length()
	if kind != plain && kind != listpack {
		in.corrupt("unknown list node type %d", kind)
	}
	return in.skipString() == emptyListpack && kind == listpack
}

// stream relies on each stream type extending the one before it. A stream without entries is a valid key.
func stream(t rdb.Type) func(*input) bool {
	return func(in *input) bool {
		skipElements(in, str, str) // base ID and listpack of each node
		in.skipLengths(3)          // length, last ID
		if t >= rdb.TypeStreamListpacks2 {
			in.skipLengths(5) // first ID, highest deleted ID, entries added
		}
		in.each(func() { skipGroup(in, t) })
		if t >= rdb.TypeStreamListpacks4 {
			in.skipLengths(2) // IDMP-DURATION, IDMP-MAXSIZE
			skipElements(in, str, idempotentIDs)
			in.skipLengths(2) // IDs added, duplicates
		}
		return false
	}
}

func idempotentIDs(in *input) { skipElements(in, str, number, number) }

func skipGroup(in *input, t rdb.Type) {
	str(in)           // name
	in.skipLengths(2) // last delivered ID
	if t >= rdb.TypeStreamListpacks2 {
		number(in) // entries read
	}
	skipElements(in, streamID, word, number) // pending entries, with delivery time and count
	in.each(func() {
		str(in)  // consumer name
		word(in) // seen time
		if t >= rdb.TypeStreamListpacks3 {
			word(in) // active time
		}
		skipElements(in, streamID)
	})
	if t >= rdb.TypeStreamListpacks5 {
		skipElements(in, streamID) // released by XNACK
	}
}

func skipBitmap(in *input) (empty bool) {
	number(in) // bytes of the equivalent string
	str(in)
	return false
}

func skipArray(in *input) (empty bool) {
	const tagString, tagInt, tagFloat, tagShortString = 0, 1, 2, 3
	count := in.length()
	if hasCursor := in.length(); hasCursor != 0 {
		number(in)
	}
	in.repeat(count, func() {
		number(in) // index
		switch tag := in.length(); tag {
		case tagString, tagShortString:
			str(in)
		case tagInt, tagFloat:
			word(in)
		default:
			in.corrupt("unknown array element type %d", tag)
		}
	})
	return count == 0
}
