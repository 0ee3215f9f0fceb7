package strings

import (
	"math"
	"math/big"
	"strconv"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/datatype/longdouble"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

func increxRow() *command.Row {
	return &command.Row{
		Name: "increx", Arity: -2, Flags: command.Write | command.DenyOOM | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
		ACL: []string{"string"}, Group: "string", Since: "8.8.0", Complexity: "O(1)",
		Summary: "Increments a number within bounds, and optionally changes its TTL. Returns the value and the applied increment.",
		Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyUpdate, 1)},
		Params: []command.Param{
			command.KeyParam("key", 0),
			command.OneOf("increment", command.TypedParam("float", command.TypeDouble).WithToken("BYFLOAT"),
				command.IntParam("integer").WithToken("BYINT")).Opt(),
			command.TokenParam("saturate", "SATURATE").Opt(),
			command.StrParam("lowerbound").WithToken("LBOUND").Opt(),
			command.StrParam("upperbound").WithToken("UBOUND").Opt(),
			command.ExpirationParam(command.TokenParam("persist", "PERSIST")),
			command.TokenParam("enx", "ENX").Opt(),
		},
		Needs: command.Always(feature.Redis8), Fn: increx, Returns: command.ReturnsNumbers,
	}
}

const errBoundsOrder = "ERR LBOUND can't be greater than UBOUND"

// increxCall is a parsed INCREX.
type increxCall struct {
	byInt                  int64
	byFloat                *big.Float // nil for an integer increment
	lower, upper, expiry   int        // argument positions, or 0
	unit                   command.ExpiryUnit
	saturate, persist, enx bool

	// Set by lookup.
	at int64 // the requested expiry in Unix milliseconds, or 0
	r  store.Ref
	it store.Item
}

func increx(c *command.Ctx) {
	switch x := (increxCall{byInt: 1}); {
	case !x.parse(c):
	case x.byFloat != nil:
		x.addFloat(c)
	default:
		x.addInt(c)
	}
}

// parse reads the options, or replies with an error. The bounds are parsed later, when their type is known.
func (x *increxCall) parse(c *command.Ctx) (ok bool) {
	hasIncrement := false
	for i := 2; i < len(c.Args); i++ {
		arg, hasValue := c.Args[i], i+1 < len(c.Args)
		switch unit, isUnit := command.ExpiryOption(arg); {
		case (command.IsWord(arg, "byint") || command.IsWord(arg, "byfloat")) && hasValue && !hasIncrement:
			i, hasIncrement = i+1, true
			if !x.parseIncrement(c, i, command.IsWord(arg, "byfloat")) {
				return false
			}
		case command.IsWord(arg, "lbound") && hasValue && x.lower == 0:
			i++
			x.lower = i
		case command.IsWord(arg, "ubound") && hasValue && x.upper == 0:
			i++
			x.upper = i
		case isUnit && hasValue && x.expiry == 0 && !x.persist:
			i++
			x.expiry, x.unit = i, unit
		case command.IsWord(arg, "saturate") && !x.saturate:
			x.saturate = true
		case command.IsWord(arg, "persist") && !x.persist && !x.enx && x.expiry == 0:
			x.persist = true
		case command.IsWord(arg, "enx") && !x.enx && !x.persist:
			x.enx = true
		default:
			c.Out.Error(resp.ErrSyntax)
			return false
		}
	}
	return true
}

func (x *increxCall) parseIncrement(c *command.Ctx, i int, float bool) (ok bool) {
	if !float {
		return namedIntArg(c, i, "Increment", &x.byInt)
	}
	if ok = namedFloatArg(c, i, "Increment", &x.byFloat); ok && x.byFloat.IsInf() {
		c.Out.Error("ERR BYFLOAT increment cannot be Infinity")
		return false
	}
	return ok
}

// namedIntArg parses argument i into dst, or replies with an error that names it. If i is 0, dst keeps its default.
func namedIntArg(c *command.Ctx, i int, name string, dst *int64) (ok bool) {
	if i == 0 {
		return true
	}
	if *dst, ok = store.ParseInt(c.Args[i]); !ok {
		c.Out.Error("ERR " + name + " is not an integer or out of range")
	}
	return ok
}

// namedFloatArg is namedIntArg for a long double.
func namedFloatArg(c *command.Ctx, i int, name string, dst **big.Float) (ok bool) {
	if i == 0 {
		return true
	}
	if *dst, ok = longdouble.Parse(c.Args[i]); !ok {
		c.Out.Error("ERR " + name + " is not a valid float")
	}
	return ok
}

// lookup checks the expiry and finds the key, or replies with an error.
func (x *increxCall) lookup(c *command.Ctx) (ok bool) {
	if x.expiry != 0 {
		if x.at, ok = command.ExpiryArg(c, x.expiry, x.unit); !ok {
			return false
		}
	} else if x.enx {
		c.Out.Error("ERR ENX flag requires an expiration")
		return false
	}
	x.r = c.Ref(1)
	x.it = c.LookupWrite(x.r)
	return !command.RejectWrongType(c, x.it, store.TypeString)
}

func (x *increxCall) addInt(c *command.Ctx) {
	var old, lower, upper int64 = 0, math.MinInt64, math.MaxInt64
	if !namedIntArg(c, x.lower, "LBOUND", &lower) || !namedIntArg(c, x.upper, "UBOUND", &upper) {
		return
	}
	if lower > upper {
		c.Out.Error(errBoundsOrder)
		return
	}
	if !x.lookup(c) {
		return
	}
	if x.it.Exists() {
		var ok bool
		if old, ok = x.it.Int(); !ok {
			c.Out.Error(resp.ErrNotInteger)
			return
		}
	}
	sum, exact := saturatingAdd(old, x.byInt)
	n := min(max(sum, lower), upper)
	switch {
	case (!exact || n != sum) && !x.saturate:
		n = old
	case (n-old < 0) != (n < old):
		c.Out.Error("ERR applied increment would overflow")
		return
	default:
		x.write(c, strconv.AppendInt(nil, n, 10), store.EncInt, "incrby")
	}
	c.Out.Array(2)
	c.Out.Int(n)
	c.Out.Int(n - old)
}

// saturatingAdd returns the int64 nearest to a+b, and whether it is the sum itself.
func saturatingAdd(a, b int64) (sum int64, exact bool) {
	switch {
	case b > 0 && a > math.MaxInt64-b:
		return math.MaxInt64, false
	case b < 0 && a < math.MinInt64-b:
		return math.MinInt64, false
	}
	return a + b, true
}

func (x *increxCall) addFloat(c *command.Ctx) {
	lower, upper := longdouble.Min, longdouble.Max
	if !namedFloatArg(c, x.lower, "LBOUND", &lower) || !namedFloatArg(c, x.upper, "UBOUND", &upper) {
		return
	}
	if lower.Cmp(upper) > 0 {
		c.Out.Error(errBoundsOrder)
		return
	}
	if !x.lookup(c) {
		return
	}
	old, ok := finiteValue(c, x.it)
	if !ok {
		return
	}
	sum := longdouble.Add(old, x.byFloat)
	n := sum
	if sum.Cmp(upper) > 0 {
		n = upper
	} else if sum.Cmp(lower) < 0 {
		n = lower
	}
	refused := (sum.IsInf() || n != sum) && !x.saturate
	if refused {
		n = old
	}
	applied := longdouble.Add(n, new(big.Float).Neg(old))
	if applied.IsInf() {
		c.Out.Error("ERR applied increment would be Infinity")
		return
	}
	text := longdouble.Format(n)
	if !refused {
		x.write(c, text, floatEncoding(text), "incrbyfloat")
	}
	c.Out.Array(2)
	command.ReplyDoubleText(c, text)
	command.ReplyDoubleText(c, longdouble.Format(applied))
}

// finiteValue parses a string as a long double, or replies with an error. A missing key counts as 0.
func finiteValue(c *command.Ctx, it store.Item) (f *big.Float, ok bool) {
	if !it.Exists() {
		return new(big.Float), true
	}
	switch f, ok = longdouble.Parse(it.Value()); {
	case !ok:
		c.Out.Error(resp.ErrNotFloat)
	case f.IsInf():
		c.Out.Error("ERR value cannot be Infinity")
	default:
		return f, true
	}
	return nil, false
}

// write stores the result with its expiry. A time in the past deletes the key instead.
func (x *increxCall) write(c *command.Ctx, val []byte, enc store.Encoding, event string) {
	var at int64
	if x.it.Exists() {
		at = x.it.ExpireAt()
	}
	c.ReplicateByValue()
	ttlEvent := ""
	switch {
	case x.persist && at != 0:
		at, ttlEvent = 0, "persist"
	case x.at == 0 || x.enx && at != 0:
	case command.AlreadyExpired(c, x.at):
		if x.it.Exists() {
			c.Del(x.r, x.it)
			command.NotifyDel(c, x.r)
		}
		return
	default:
		at, ttlEvent = x.at, "expire"
	}
	c.SetAs(x.r, x.it, val, enc, at)
	command.NotifyWrite(c, store.EventString, event, x.r, x.it)
	if ttlEvent != "" {
		command.Notify(c, store.EventGeneric, ttlEvent, x.r)
	}
}
