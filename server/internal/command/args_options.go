package command

import "math"

// The options that commands of several types share: expiry times, and conditions on a write.

// ExpiryUnit says how an argument gives an expiry time.
type ExpiryUnit uint8

// The units.
const (
	AfterSeconds ExpiryUnit = iota // EX
	AfterMillis                    // PX
	AtSeconds                      // EXAT
	AtMillis                       // PXAT
)

// InSeconds reports whether the unit is seconds, not milliseconds.
func (u ExpiryUnit) InSeconds() bool { return u == AfterSeconds || u == AtSeconds }

// IsRelative reports whether the time counts from now.
func (u ExpiryUnit) IsRelative() bool { return u == AfterSeconds || u == AfterMillis }

// ExpiryOption returns the unit that arg names, if it is EX, PX, EXAT or PXAT.
func ExpiryOption(arg []byte) (ExpiryUnit, bool) {
	switch {
	case IsWord(arg, "ex"):
		return AfterSeconds, true
	case IsWord(arg, "px"):
		return AfterMillis, true
	case IsWord(arg, "exat"):
		return AtSeconds, true
	case IsWord(arg, "pxat"):
		return AtMillis, true
	}
	return 0, false
}

// ExpiryArg parses argument i as an expiry and returns it in Unix milliseconds. It replies with an error if the
// argument is not positive or overflows.
func ExpiryArg(c *Ctx, i int, unit ExpiryUnit) (at int64, ok bool) {
	at, ok = IntArg(c, i)
	if !ok {
		return 0, false
	}
	if at <= 0 || unit.InSeconds() && at > math.MaxInt64/1000 {
		return 0, ReplyInvalidExpiry(c)
	}
	if unit.InSeconds() {
		at *= 1000
	}
	if unit.IsRelative() {
		if at > math.MaxInt64-c.Now {
			return 0, ReplyInvalidExpiry(c)
		}
		at += c.Now
	}
	return at, true
}

// ReplyInvalidExpiry replies that an expiry time is out of range, and returns false.
func ReplyInvalidExpiry(c *Ctx) bool {
	c.Out.Error("ERR invalid expire time in '" + c.Row.FullName() + "' command")
	return false
}

// AlreadyExpired reports whether the expiry time has passed. It is always false on a replica, which waits for the
// primary's DEL.
func AlreadyExpired(c *Ctx, at int64) bool {
	return at <= c.KS.ExpiryClock(c.Now) && !c.IgnoresExpiry()
}

// ExpirationParam is the optional choice between the four forms of an expiry and one other option.
func ExpirationParam(other Param) Param {
	return OneOf("expiration",
		IntParam("seconds").WithToken("EX"),
		IntParam("milliseconds").WithToken("PX"),
		TypedParam("unix-time-seconds", TypeUnixTime).WithToken("EXAT"),
		TypedParam("unix-time-milliseconds", TypeUnixTime).WithToken("PXAT"),
		other).Opt()
}

// ExistenceParams returns the syntax of NX and XX.
func ExistenceParams() []Param { return []Param{TokenParam("nx", "NX"), TokenParam("xx", "XX")} }

// WriteCondition says when a command may change a key.
type WriteCondition uint8

// The conditions.
const (
	Unconditional    WriteCondition = iota
	IfAbsent                        // NX
	IfPresent                       // XX
	IfEqual                         // IFEQ
	IfNotEqual                      // IFNE
	IfDigestEqual                   // IFDEQ
	IfDigestNotEqual                // IFDNE
)

// ConditionOption returns the condition that arg names, or unconditional.
func ConditionOption(arg []byte) WriteCondition {
	switch {
	case IsWord(arg, "nx"):
		return IfAbsent
	case IsWord(arg, "xx"):
		return IfPresent
	case IsWord(arg, "ifeq"):
		return IfEqual
	case IsWord(arg, "ifne"):
		return IfNotEqual
	case IsWord(arg, "ifdeq"):
		return IfDigestEqual
	case IsWord(arg, "ifdne"):
		return IfDigestNotEqual
	}
	return Unconditional
}

// Compares reports whether the condition compares the key's value with an operand.
func (w WriteCondition) Compares() bool { return w >= IfEqual }

// Choose sets the condition, unless a different one is set already.
func (w *WriteCondition) Choose(next WriteCondition) (ok bool) {
	if ok = *w == Unconditional || *w == next; ok {
		*w = next
	}
	return ok
}

// Allows evaluates the condition as far as the key's existence decides it. A missing key equals nothing.
func (w WriteCondition) Allows(exists bool) bool {
	if exists {
		return w != IfAbsent
	}
	return w != IfPresent && w != IfEqual && w != IfDigestEqual
}
