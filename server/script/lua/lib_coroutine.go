package lua

var coroutineFunctions = map[string]func(*Call) Value{
	"create": coCreate, "resume": coResume, "running": coRunning, "status": coStatus, "wrap": coWrap, "yield": coYield,
}

func coCreate(c *Call) Value {
	fn := c.Arg(1).Function()
	if fn == nil || fn.proto == nil {
		c.ArgError(1, "Lua function expected")
	}
	return Value{ref: &c.st.newThread(c.Arg(1)).object}
}

func (c *Call) checkThread() *thread {
	if c.Arg(1).Kind() != KindThread {
		c.ArgError(1, "coroutine expected")
	}
	return c.Arg(1).thread()
}

// tryResume resumes t, or returns an error if t is not suspended.
func (c *Call) tryResume(t *thread, args []Value) ([]Value, *Error) {
	if t.status != suspended {
		return nil, &Error{Value: c.Text("cannot resume " + t.status + " coroutine")}
	}
	vs, err := c.st.resume(t, args)
	if err == nil {
		return vs, nil
	}
	e := err.(*Error) //nolint:errorlint // resume returns no other
	if e.Stopped {
		panic(e)
	}
	return nil, e
}

func coResume(c *Call) Value {
	vs, err := c.tryResume(c.checkThread(), c.Args[1:])
	if err != nil {
		return c.Return(False, err.Value)
	}
	return c.Return(append([]Value{True}, vs...)...)
}

func coWrap(c *Call) Value {
	return c.st.NewFunction("wrap", func(c *Call) Value {
		vs, err := c.tryResume(c.Bound(0).thread(), c.Args)
		if err != nil {
			v := err.Value
			if isText(v) {
				v = c.Text(c.where(1) + c.textOf(v))
			}
			c.Throw(v)
		}
		return c.Return(vs...)
	}, coCreate(c))
}

func coStatus(c *Call) Value { return c.Text(c.checkThread().status) }

func coYield(c *Call) Value { return c.Return(c.yield()...) }

func coRunning(c *Call) Value {
	if t := c.st.current; t != nil {
		return Value{ref: &t.object}
	}
	return Nil
}
