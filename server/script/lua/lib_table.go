package lua

var tableFunctions = map[string]func(*Call) Value{
	"concat": tableConcat, "foreach": tableForeach, "foreachi": tableForeachi, "getn": tableGetn, "insert": tableInsert,
	"maxn": tableMaxn, "remove": tableRemove, "setn": tableSetn, "sort": tableSort,
}

// set performs a raw t[i] = v.
func (c *Call) set(t *Table, i int, v Value) {
	if uint(i-1) < uint(len(t.array)) && !t.readonly {
		t.array[i-1] = v
		return
	}
	c.RawSet(t, Int(i), v)
}

func tableGetn(c *Call) Value { return Int(c.CheckTable(1).Len()) }

func tableSetn(c *Call) Value {
	c.CheckTable(1)
	c.Errorf("'setn' is obsolete")
	return Nil
}

func tableMaxn(c *Call) Value {
	most := 0.0
	for k := range c.CheckTable(1).All {
		most = max(most, k.Float())
	}
	return Number(most)
}

func tableForeach(c *Call) Value {
	t, fn := c.CheckTable(1), c.CheckFunction(2)
	for key := Nil; ; {
		k, v, ok := t.Next(key)
		if !ok {
			c.failAt(nil, "invalid key to 'next'")
		}
		if k.IsNil() {
			return c.Return()
		}
		if v = c.Invoke(fn, k, v); !v.IsNil() {
			return v
		}
		key = k
	}
}

func tableForeachi(c *Call) Value {
	t, fn := c.CheckTable(1), c.CheckFunction(2)
	for i, n := 1, t.Len(); i <= n; i++ {
		if v := c.Invoke(fn, Int(i), t.GetInt(i)); !v.IsNil() {
			return v
		}
	}
	return c.Return()
}

func tableInsert(c *Call) Value {
	t := c.CheckTable(1)
	end := t.Len() + 1
	switch len(c.Args) {
	case 2:
		c.set(t, end, c.Arg(2))
	case 3:
		at := c.CheckInt(2)
		for i := max(end, at); i > at; i-- {
			c.st.check()
			c.set(t, i, t.GetInt(i-1))
		}
		c.set(t, at, c.Arg(3))
	default:
		c.Errorf("wrong number of arguments to 'insert'")
	}
	return c.Return()
}

func tableRemove(c *Call) Value {
	t := c.CheckTable(1)
	end := t.Len()
	at := c.OptInt(2, end)
	if at < 1 || at > end {
		return c.Return()
	}
	v := t.GetInt(at)
	for ; at < end; at++ {
		c.set(t, at, t.GetInt(at+1))
	}
	c.set(t, end, Nil)
	return v
}

func tableConcat(c *Call) Value {
	between := c.OptString(2, "")
	t := c.CheckTable(1)
	from, to := c.OptInt(3, 1), c.optEnd(4, t)
	b := c.NewBuffer()
	for i := from; i <= to; i++ {
		v := t.GetInt(i)
		if !isText(v) {
			c.Errorf("invalid value (%s) at index %d in table for 'concat'", v.Kind(), i)
		}
		if i > from {
			b.Add(between)
		}
		b.Add(c.textOf(v))
	}
	return b.Value()
}

// sorter implements table.sort. Scripts can observe the order of equal elements, so it makes the same swaps as PUC-Rio
// Lua: a median-of-three quicksort (Sedgewick).
type sorter struct {
	c    *Call
	t    *Table
	less Value // the comparator; Nil means <
}

func tableSort(c *Call) Value {
	t := c.CheckTable(1)
	n := t.Len()
	if !c.Arg(2).IsNil() {
		c.CheckFunction(2)
	}
	s := &sorter{c, t, c.Arg(2)}
	s.sort(1, n)
	return c.Return()
}

func (s *sorter) before(a, b Value) bool {
	if s.less.IsNil() {
		s.c.st.check()
		return s.c.less(a, b, 0)
	}
	return s.c.Invoke(s.less, a, b).Truth()
}

func (s *sorter) swap(i, j int) {
	a, b := s.t.GetInt(i), s.t.GetInt(j)
	s.c.set(s.t, i, b)
	s.c.set(s.t, j, a)
}

// swapIf exchanges two entries if the second one belongs before the first.
func (s *sorter) swapIf(i, j int) bool {
	if !s.before(s.t.GetInt(j), s.t.GetInt(i)) {
		return false
	}
	s.swap(i, j)
	return true
}

func (s *sorter) sort(from, to int) {
	for from < to {
		s.c.st.check()
		s.swapIf(from, to)
		if to-from == 1 {
			return
		}
		middle := (from + to) / 2
		if !s.swapIf(from, middle) {
			s.swapIf(middle, to)
		}
		if to-from == 2 {
			return
		}
		pivot := s.t.GetInt(middle)
		s.swap(middle, to-1)
		i := s.partition(from, to, pivot)
		s.swap(to-1, i)
		if i-from < to-i {
			s.sort(from, i-1)
			from = i + 1
		} else {
			s.sort(i+1, to)
			to = i - 1
		}
	}
}

// partition moves smaller elements to the front, and returns the index where the rest begin.
func (s *sorter) partition(from, to int, pivot Value) int {
	i, j := from, to-1
	for {
		for i++; s.before(s.t.GetInt(i), pivot); i++ {
			if i > to {
				s.c.Errorf("invalid order function for sorting")
			}
		}
		for j--; s.before(pivot, s.t.GetInt(j)); j-- {
			if j < from {
				s.c.Errorf("invalid order function for sorting")
			}
		}
		if j < i {
			return i
		}
		s.swap(i, j)
	}
}
