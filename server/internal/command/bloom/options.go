package bloom

import (
	"bytes"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Redis's defaults and ranges. They are not settings, because a replica must build the same filter as its primary.
const (
	defaultErrorRate, maxErrorRate = 0.01, 0.25 // a higher rate is lowered
	defaultCapacity, maxCapacity   = 100, 1 << 30
	defaultExpansion, maxExpansion = 2, 1 << 15
)

// options say how to create a missing filter.
type options struct {
	errorRate            float64
	capacity, expansion  int64
	nonScaling, noCreate bool
}

func defaults() options {
	return options{errorRate: defaultErrorRate, capacity: defaultCapacity, expansion: defaultExpansion}
}

func (o *options) validErrorRate() bool { return o.errorRate > 0 && o.errorRate < 1 }
func (o *options) validCapacity() bool  { return o.capacity > 0 && o.capacity <= maxCapacity }
func (o *options) validExpansion() bool { return o.expansion >= 0 && o.expansion <= maxExpansion }

// shape sizes the empty filter.
func (o *options) shape() (shape, error) {
	h, rate := header{subFilters: 1, options: exactSize | wideHash, expansion: uint64(o.expansion)}, min(o.errorRate, maxErrorRate)
	if o.nonScaling || o.expansion == 0 {
		h.options |= nonScaling
	} else if rate /= 2; rate == 0 {
		return shape{}, errCannotCreate
	}
	p, err := h.newParams(float64(o.capacity), rate)
	return shape{h, p, headerBytes + p.size(), p.hashes}, err
}

// parseReserve parses the arguments of BF.RESERVE, and returns an error reply or "".
func (o *options) parseReserve(c *command.Ctx) string {
	const maxArgs = 7
	var isFloat, isInt bool
	o.errorRate, isFloat = store.ParseScore(c.Args[2])
	o.capacity, isInt = store.ParseInt(c.Args[3])
	switch {
	case len(c.Args) > maxArgs:
		return arityError(c)
	case !isFloat:
		return "ERR bad error rate"
	case !o.validErrorRate():
		return "ERR error rate must be in the range (0.000000, 1.000000)"
	case !isInt:
		return "ERR bad capacity"
	case !o.validCapacity():
		return "ERR capacity must be in the range [1, 1073741824]"
	}
	return o.parseScaling(c.Args[4:])
}

// parseScaling parses the optional arguments of BF.RESERVE. Like Redis, it ignores unknown ones.
func (o *options) parseScaling(args [][]byte) string {
	index := func(word string) int {
		return slices.IndexFunc(args, func(arg []byte) bool { return command.IsWord(arg, word) })
	}
	o.nonScaling = index("nonscaling") >= 0
	at := index("expansion") + 1
	switch at {
	case 0:
		return ""
	case len(args):
		return "ERR no expansion"
	}
	var ok bool
	switch o.expansion, ok = store.ParseInt(args[at]); {
	case !ok:
		return "ERR bad expansion"
	case o.nonScaling && o.expansion != 0:
		return "Nonscaling filters cannot expand"
	case !o.validExpansion():
		return "ERR expansion must be in the range [0, 32768]"
	}
	return ""
}

// parseInsert parses the arguments of BF.INSERT, and returns its items or an error reply. Like Redis, it reads only
// the letters that tell the options apart.
func (o *options) parseInsert(c *command.Ctx) (items [][]byte, errText string) {
	for args := c.Args[2:]; len(args) > 0; args = args[1:] {
		switch name := args[0]; {
		case hasLetter(name, 0, "n") && hasLetter(name, 2, "c"):
			o.noCreate = true
		case hasLetter(name, 0, "n"):
			o.nonScaling = true
		case bytes.IndexAny(name, "iIcCeE") != 0:
			return nil, "Unknown argument received"
		case len(args) == 1:
		case hasLetter(name, 0, "i"):
			return args[1:], ""
		default:
			if errText = o.parseNumber(name, args[1]); errText != "" {
				return nil, errText
			}
			args = args[1:]
		}
	}
	return nil, arityError(c)
}

// parseNumber parses CAPACITY, ERROR or EXPANSION of BF.INSERT, and returns an error reply or "".
func (o *options) parseNumber(name, value []byte) string {
	var ok bool
	switch {
	case hasLetter(name, 0, "c"):
		if o.capacity, ok = store.ParseInt(value); !ok || !o.validCapacity() {
			return "Bad capacity"
		}
	case hasLetter(name, 1, "r"):
		if o.errorRate, ok = store.ParseScore(value); !ok || !o.validErrorRate() {
			return "Bad error rate"
		}
	default:
		if o.expansion, ok = store.ParseInt(value); !ok || !o.validExpansion() {
			return "Bad expansion"
		}
	}
	return ""
}

func hasLetter(arg []byte, i int, letter string) bool {
	return i < len(arg) && command.IsWord(arg[i:i+1], letter)
}

func arityError(c *command.Ctx) string {
	return "ERR wrong number of arguments for '" + c.Row.Name + "' command"
}
