package command

import (
	"strconv"
	"strings"
)

// Bounds of what [Ctx.Named] says of the keys.
const (
	namedKeys     = 8
	namedKeyBytes = 64
)

// Named is the command that c is about, and the beginnings of its first keys. It is for a log, so it has no values.
func (c *Ctx) Named() string {
	if c.Row == nil {
		return "none"
	}
	var b strings.Builder
	b.WriteString(strings.ToUpper(strings.ReplaceAll(c.Row.FullName(), "|", " ")))
	pos, err := c.Row.KeyPositions(c.Args, nil)
	if err != nil {
		return b.String()
	}
	for n, i := range pos {
		if n == namedKeys {
			b.WriteString(" and " + strconv.Itoa(len(pos)-n) + " more")
			break
		}
		key, cut := c.Args[i], ""
		if len(key) > namedKeyBytes {
			key, cut = key[:namedKeyBytes], "..."
		}
		b.WriteString(" " + strconv.Quote(string(key)) + cut)
	}
	return b.String()
}
