// Package propagated turns the writes that Redis sends to its replicas and append-only files into commands that a
// client may send.
package propagated

import (
	"errors"
	"slices"
	"strconv"
	"strings"
)

// ErrAmbiguous is the error for a SET that has two readings.
var ErrAmbiguous = errors.New("KEEPTTL may be an option, or the value to compare with")

// rewrites has a function for each command that a source may write in a form that is not valid from a client.
var rewrites = map[string]func(args []string) ([]string, error){
	"SET":      withoutComparison,
	"LSET":     withNarrowIndex,
	"HGETDEL":  withFieldsKeyword,
	"HPERSIST": withFieldsKeyword,
	"XADD":     withoutTrimLimit,
	"XTRIM":    withoutTrimLimit,
}

// Differs reports whether ForClient may change a command of that name, which is in upper case.
func Differs(name string) bool { return rewrites[name] != nil }

// ForClient returns the equivalent of a command whose name is in upper case. It may modify args.
func ForClient(args []string) ([]string, error) {
	if rewrite := rewrites[args[0]]; rewrite != nil {
		return rewrite(args)
	}
	return args, nil
}

// word returns an argument in upper case, or "" if there is none.
func word(args []string, i int) string {
	if i >= len(args) {
		return ""
	}
	return strings.ToUpper(args[i])
}

// withoutComparison reduces a SET with IFEQ or IFNE to its value and expiry. The comparison has held on the source, and
// may arrive without its operand: a source that removes the option GET also removes an operand "get".
func withoutComparison(args []string) ([]string, error) {
	const options = 3
	compares := func(arg string) bool { return strings.EqualFold(arg, "IFEQ") || strings.EqualFold(arg, "IFNE") }
	if len(args) <= options || !slices.ContainsFunc(args[options:], compares) {
		return args, nil
	}
	set := slices.Clone(args[:options])
	for i := options; i < len(args); i++ {
		switch word(args, i) {
		case "KEEPTTL":
			if i > options && compares(args[i-1]) {
				return nil, ErrAmbiguous
			}
			set = append(set, args[i])
		case "PXAT": // sources send no other form of expiry
			if _, err := strconv.ParseInt(word(args, i+1), 10, 64); err == nil {
				set = append(set, args[i:i+2]...)
			}
		}
	}
	return set, nil
}

// withNarrowIndex gives LSET the index that the source has used. Redis since 7.2 and Valkey read only its low 32 bits,
// but replicate all 64.
func withNarrowIndex(args []string) ([]string, error) {
	const at = 2
	if index, err := strconv.ParseInt(word(args, at), 10, 64); err == nil && index != int64(int32(index)) {
		args[at] = strconv.Itoa(int(int32(index)))
	}
	return args, nil
}

// withFieldsKeyword puts FIELDS after the key, where Valkey accepts any word.
func withFieldsKeyword(args []string) ([]string, error) {
	const at = 2
	if len(args) > at {
		args[at] = "FIELDS"
	}
	return args, nil
}

// withoutTrimLimit removes the LIMIT of XADD or XTRIM. A source replaces approximate trimming by its exact result, but
// leaves the LIMIT, which replicas ignore and which is a syntax error from a client.
func withoutTrimLimit(args []string) ([]string, error) {
	for i := 2; i+1 < len(args); {
		switch word(args, i) {
		case "LIMIT":
			args = slices.Delete(args, i, i+2)
		case "NOMKSTREAM", "KEEPREF", "DELREF", "ACKED":
			i++
		case "MAXLEN", "MINID":
			if args[i+1] == "~" {
				return args, nil
			}
			if args[i+1] == "=" {
				i++
			}
			i += 2
		case "IDMPAUTO":
			i += 2
		case "IDMP":
			i += 3
		default: // the entry's ID
			return args, nil
		}
	}
	return args, nil
}
