package lua

// CheckAny raises an error if argument i is missing.
func (c *Call) CheckAny(i int) {
	if i > len(c.Args) {
		c.ArgError(i, "value expected")
	}
}

// CheckString returns argument number i as a string. Numbers are converted.
func (c *Call) CheckString(i int) string {
	v := c.Arg(i)
	if s, ok := v.Str(); ok {
		return s
	}
	if v.ref != &numberTag {
		c.typeError(i, "string")
	}
	return numberText(v.num)
}

// OptString is like [Call.CheckString], with a default for a nil or missing argument.
func (c *Call) OptString(i int, otherwise string) string {
	if c.Arg(i).IsNil() {
		return otherwise
	}
	return c.CheckString(i)
}

// CheckNumber returns argument i as a number, converting numeric strings.
func (c *Call) CheckNumber(i int) float64 {
	f, ok := toNumber(c.Arg(i))
	if !ok {
		c.typeError(i, "number")
	}
	return f
}

// ToNumber returns v as a number, converting numeric strings.
func ToNumber(v Value) (float64, bool) { return toNumber(v) }

// CheckInteger returns argument i as a 64-bit integer.
func (c *Call) CheckInteger(i int) int { return int(ToInt64(c.CheckNumber(i))) }

// CheckInt returns argument i truncated to a 32-bit integer.
func (c *Call) CheckInt(i int) int { return int(int32(c.CheckInteger(i))) }

// OptInteger is like [Call.CheckInteger], with a default for a nil or missing argument.
func (c *Call) OptInteger(i, otherwise int) int {
	if c.Arg(i).IsNil() {
		return otherwise
	}
	return c.CheckInteger(i)
}

// OptInt is like [Call.CheckInt], with a default for a nil or missing argument.
func (c *Call) OptInt(i, otherwise int) int {
	if c.Arg(i).IsNil() {
		return otherwise
	}
	return c.CheckInt(i)
}

// CheckTable returns argument number i, which must be a table.
func (c *Call) CheckTable(i int) *Table {
	t := c.Arg(i).Table()
	if t == nil {
		c.typeError(i, "table")
	}
	return t
}

// CheckFunction returns argument number i, which must be a function.
func (c *Call) CheckFunction(i int) Value {
	if c.Arg(i).Function() == nil {
		c.typeError(i, "function")
	}
	return c.Arg(i)
}

// CheckOption returns the index of argument i in options. The second parameter is its default, or "" if it is required.
func (c *Call) CheckOption(i int, otherwise string, options ...string) int {
	var s string
	if s = otherwise; s == "" || !c.Arg(i).IsNil() {
		s = c.CheckString(i)
	}
	for n, option := range options {
		if option == cString(s) {
			return n
		}
	}
	c.ArgError(i, "invalid option '"+cString(s)+"'")
	return 0
}

// Text returns s as a Lua string. For a substring, use [Call.Part].
func (c *Call) Text(s string) Value { return c.st.String(s) }
