package jsondoc

// MaxTextRatio bounds the length of a value's minified text, relative to its size. One byte prints as "false,".
const MaxTextRatio = 6

// Printer appends JSON text to B. It stops soon after len(B) exceeds Limit.
type Printer struct {
	B                      []byte
	Limit                  int
	Indent, Newline, Space []byte
	// Meter, unless it is nil, is asked before a long text grows, like that of a resp.Writer.
	Meter interface {
		Reserve(b []byte, n int) (_ []byte, ok bool)
	}
	Refused bool // the Meter has refused, so the Printer is full
	depth   int
}

// MeteredLen is the length of B in bytes from which a Printer asks its Meter.
const MeteredLen = 1 << 20

func (p *Printer) reserve(n int) {
	if len(p.B)+n <= MeteredLen || p.Meter == nil {
		return
	}
	var ok bool
	if p.B, ok = p.Meter.Reserve(p.B, n); !ok {
		p.Limit, p.Refused = 0, true
	}
}

// Full reports whether the text exceeds the limit, and may be incomplete.
func (p *Printer) Full() bool { return len(p.B) > p.Limit }

// Value prints v.
func (p *Printer) Value(v Value) {
	switch v.Kind() {
	case Null, Boolean:
		p.B = append(p.B, [...]string{tagNull: "null", tagFalse: "false", tagTrue: "true"}[v[0]]...)
	case Integer, Float:
		p.B = append(p.B, v[1:]...)
	case String:
		p.quote(v.Text())
	case Array:
		p.container(v, '[', ']')
	case Object:
		p.container(v, '{', '}')
	}
}

func (p *Printer) container(v Value, opening, closing byte) {
	p.Open(opening)
	it, n := v.Children(), 0
	for ; !p.Full() && it.Next(); n++ {
		if p.Child(n); it.named {
			p.Name(it.Name.Text())
		}
		p.Value(it.Value)
	}
	p.Close(closing, n)
}

func (p *Printer) quote(text []byte) {
	p.reserve(min(len(text), p.Limit-len(p.B)))
	if left := p.Limit - len(p.B); len(text) > left {
		text = text[:max(left, 0)]
	}
	p.B = append(append(append(p.B, '"'), text...), '"')
}

// Open starts a container.
func (p *Printer) Open(bracket byte) {
	p.B = append(p.B, bracket)
	p.depth++
}

// Child starts child i of the open container.
func (p *Printer) Child(i int) {
	if p.reserve(1); i > 0 {
		p.B = append(p.B, ',')
	}
	if len(p.Newline)+len(p.Indent) > 0 {
		p.breakLine()
	}
}

// Name prints the name of a member, which has the form of [Value.Text].
func (p *Printer) Name(text []byte) {
	p.quote(text)
	if p.B = append(p.B, ':'); len(p.Space) > 0 {
		p.B = append(p.B, p.Space...)
	}
}

// Close ends a container that has n children.
func (p *Printer) Close(bracket byte, n int) {
	if p.depth--; n > 0 && !p.Full() {
		p.breakLine()
	}
	p.B = append(p.B, bracket)
}

func (p *Printer) breakLine() {
	p.B = append(p.B, p.Newline...)
	for i := 0; len(p.Indent) > 0 && i < p.depth && !p.Full(); i++ {
		p.B = append(p.B, p.Indent...)
	}
}
