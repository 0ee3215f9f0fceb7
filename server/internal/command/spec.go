package command

import (
	"errors"
	"strings"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// KeyFlag describes what a command does to the keys of a [KeySpec]. The names are Redis's.
type KeyFlag uint16

// Key flags. Exactly one of the first four is set, unless KeyNotKey is.
const (
	KeyRO KeyFlag = 1 << iota // the value is read
	KeyRW                     // the value is read and changed
	KeyOW                     // the value is overwritten
	KeyRM                     // the key is removed

	KeyAccess        // the reply exposes the value
	KeyUpdate        // existing data is modified
	KeyInsert        // data is added, none changes
	KeyDelete        // data is explicitly deleted
	KeyNotKey        // the argument is not really a key
	KeyIncomplete    // the spec does not find every key
	KeyVariableFlags // the flags depend on the arguments

	// KeyCompared needs the ACL permission to read, because a comparison lets a client guess the value. Redis has no
	// such flag, so COMMAND does not show it.
	KeyCompared
)

var keyFlagNames = [...]string{
	"RO", "RW", "OW", "RM", "access", "update", "insert", "delete", "not_key", "incomplete", "variable_flags",
}

// Names appends the flags' names as COMMAND INFO shows them, in its order, to dst.
func (f KeyFlag) Names(dst []string) []string {
	for i, name := range keyFlagNames {
		if f&(1<<i) != 0 {
			dst = append(dst, name)
		}
	}
	return dst
}

// SearchKind says how a [KeySpec] finds where the keys begin.
type SearchKind uint8

// The begin_search types of Redis.
const (
	SearchUnknown SearchKind = iota
	SearchIndex              // the keys begin at argument Index
	SearchKeyword            // the keys follow Keyword, searched from StartFrom (backwards if negative)
)

// FindKind says how a [KeySpec] enumerates the keys from where they begin.
type FindKind uint8

// The find_keys types of Redis.
const (
	FindUnknown FindKind = iota
	FindRange            // every KeyStep up to LastKey (if negative, from the end); Limit divides the range
	FindKeyNum           // the key count is at KeyNumIndex, and the keys are every KeyStep from FirstKeyN
)

// KeySpec describes the positions and use of a command's keys; see https://redis.io/docs/reference/key-specs.
type KeySpec struct {
	Notes string
	Flags KeyFlag
	// FlagsFor returns the flags of a specific call, if KeyVariableFlags is set.
	FlagsFor func(args [][]byte) KeyFlag

	Search    SearchKind
	Index     int
	Keyword   string
	StartFrom int

	Find                   FindKind
	LastKey, KeyStep       int // LastKey is for FindRange; KeyStep is also for FindKeyNum
	Limit                  int
	KeyNumIndex, FirstKeyN int // for FindKeyNum: offsets from the position that Search found

	// Positions finds keys that Search and Find cannot describe.
	Positions func(args [][]byte) []int
}

// OneKeySpec is the spec of a single key at argument index.
func OneKeySpec(flags KeyFlag, index int) KeySpec { return RangeSpec(flags, index, 0, 1) }

// RangeSpec describes every step-th argument from index to index+last. A negative last counts from the end.
func RangeSpec(flags KeyFlag, index, last, step int) KeySpec {
	return KeySpec{Flags: flags, Search: SearchIndex, Index: index, Find: FindRange, LastKey: last, KeyStep: step}
}

// ParamType is the type of one [Param], by COMMAND DOCS' names.
type ParamType string

// The types of parameters.
const (
	TypeString    ParamType = "string"
	TypeInteger   ParamType = "integer"
	TypeDouble    ParamType = "double"
	TypeKey       ParamType = "key"
	TypePattern   ParamType = "pattern"
	TypeUnixTime  ParamType = "unix-time"
	TypePureToken ParamType = "pure-token"
	TypeOneOf     ParamType = "oneof"
	TypeBlock     ParamType = "block"
)

// Param is one parameter in a command's syntax: a value, a bare token, a choice (TypeOneOf) or a sequence (TypeBlock)
// of others.
type Param struct {
	Name            string
	Display         string // display name, if different from Name
	Type            ParamType
	Token           string // keyword before the value, or the pure token itself
	Since           string
	DeprecatedSince string
	Summary         string
	Spec            int // index into Row.Specs, for TypeKey and (if above 0) TypePattern
	Optional        bool
	Multiple        bool // may be repeated
	MultipleToken   bool // Token is repeated with each value
	Sub             []Param
}

// KeyParam returns a key parameter, which Row.Specs[spec] describes.
func KeyParam(name string, spec int) Param { return Param{Name: name, Type: TypeKey, Spec: spec} }

// StrParam returns a string parameter.
func StrParam(name string) Param { return Param{Name: name, Type: TypeString} }

// IntParam returns an integer parameter.
func IntParam(name string) Param { return Param{Name: name, Type: TypeInteger} }

// TokenParam returns a keyword without a value.
func TokenParam(name, token string) Param {
	return Param{Name: name, Type: TypePureToken, Token: token}
}

// OneOf is a choice between parameters.
func OneOf(name string, choices ...Param) Param {
	return Param{Name: name, Type: TypeOneOf, Sub: choices}
}

// WithDisplay sets the name that the syntax shows.
func (p Param) WithDisplay(word string) Param { p.Display = word; return p }

// Opt marks the parameter as optional.
func (p Param) Opt() Param { p.Optional = true; return p }

// Repeated lets the parameter occur several times.
func (p Param) Repeated() Param { p.Multiple = true; return p }

// AddedIn sets the version of Redis that introduced the parameter.
func (p Param) AddedIn(version string) Param { p.Since = version; return p }

// WithToken puts a keyword before the value.
func (p Param) WithToken(word string) Param { p.Token = word; return p }

// RepeatedToken says that the keyword precedes each repetition of the parameter.
func (p Param) RepeatedToken() Param { p.MultipleToken = true; return p }

// TypedParam is a value of a type that has no helper of its own.
func TypedParam(name string, t ParamType) Param { return Param{Name: name, Type: t} }

// WithNotes sets the notes that COMMAND shows.
func (s KeySpec) WithNotes(notes string) KeySpec { s.Notes = notes; return s }

// WithFlagsFor sets the function that computes the flags of a call, for a spec with KeyVariableFlags.
func (s KeySpec) WithFlagsFor(flags func(args [][]byte) KeyFlag) KeySpec {
	s.FlagsFor = flags
	return s
}

// BlockParam is a sequence of parameters.
func BlockParam(name string, parts ...Param) Param {
	return Param{Name: name, Type: TypeBlock, Sub: parts}
}

// Destination returns the position of the key that a call overwrites with its result, or 0.
func (r *Row) Destination(args [][]byte) int {
	if r.Has(OverwritesFirstKey) {
		return 1
	}
	for i := range r.Specs {
		if r.Specs[i].Flags&KeyOW == 0 {
			continue
		}
		if found := r.Specs[i].AppendKeys(args, nil); len(found) > 0 {
			return found[len(found)-1].Pos
		}
	}
	return 0
}

// KeyPositionsLenient is KeyPositions for COMMAND GETKEYS: a script with an invalid numkeys has no keys.
func (r *Row) KeyPositionsLenient(args [][]byte) ([]int, error) {
	pos, err := r.KeyPositions(args, nil)
	if errors.Is(err, errKeysNumber) || errors.Is(err, errKeysBad) {
		err = nil
	}
	return pos, err
}

// SpecKey is one key that a KeySpec found.
type SpecKey struct {
	Pos   int
	Flags KeyFlag
}

// AppendKeys appends to dst the keys that s finds in args. A spec that does not fit the arguments finds none.
func (s *KeySpec) AppendKeys(args [][]byte, dst []SpecKey) []SpecKey {
	if s.Positions != nil {
		for _, at := range s.Positions(args) {
			dst = append(dst, SpecKey{at, s.Flags})
		}
		return dst
	}
	first, ok := s.begin(args)
	if !ok || s.Flags&KeyNotKey != 0 {
		return dst
	}
	flags := s.Flags &^ KeyVariableFlags
	if s.FlagsFor != nil {
		flags = s.FlagsFor(args)
	}
	var last int // position of the last key
	switch s.Find {
	case FindRange:
		last = first + s.LastKey
		if s.LastKey < 0 {
			last = len(args) + s.LastKey
			if s.Limit > 1 {
				last = first + (len(args)-first)/s.Limit + s.LastKey
			}
		}
	case FindKeyNum:
		at := first + s.KeyNumIndex
		if at >= len(args) {
			return dst
		}
		n, ok := store.ParseInt(args[at])
		if !ok || n < 0 || n > int64(len(args)) {
			return dst
		}
		first += s.FirstKeyN
		last = first + (int(n)-1)*s.KeyStep
	default:
		return dst
	}
	if last >= len(args) || s.KeyStep < 1 {
		return dst
	}
	for i := first; i <= last; i += s.KeyStep {
		dst = append(dst, SpecKey{i, flags})
	}
	return dst
}

// begin returns where the keys of s begin.
func (s *KeySpec) begin(args [][]byte) (int, bool) {
	switch s.Search {
	case SearchIndex:
		return s.Index, s.Index < len(args)
	case SearchKeyword:
		i, step := s.StartFrom, 1
		if i < 0 {
			i, step = len(args)+i, -1
		}
		for ; i > 0 && i < len(args); i += step {
			if IsWord(args[i], strings.ToLower(s.Keyword)) {
				return i + 1, i+1 < len(args)
			}
		}
	}
	return 0, false
}

// OrderParam is the optional choice of ASC or DESC.
func OrderParam() Param {
	return OneOf("order", TokenParam("asc", "ASC"), TokenParam("desc", "DESC")).Opt()
}

// NumKeys appends the positions of the keys that follow numkeys in argument 1. An invalid count yields no keys, and the
// handler reports the error.
func NumKeys(args [][]byte, dst []int) ([]int, error) {
	n, ok := store.ParseInt(args[1])
	if !ok || n < 1 || n > int64(len(args)-2) {
		return dst, nil
	}
	for i := range int(n) {
		dst = append(dst, 2+i)
	}
	return dst, nil
}

// NumKeysSpec describes the keys that follow a numkeys argument at index.
func NumKeysSpec(flags KeyFlag, index int) KeySpec {
	return KeySpec{Flags: flags, Search: SearchIndex, Index: index, Find: FindKeyNum, FirstKeyN: 1, KeyStep: 1}
}
