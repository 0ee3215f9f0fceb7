package command

import (
	"strconv"
	"strings"
)

const (
	namedKeys     = 8
	namedKeyBytes = 64
)

// Describe returns the command's name and first keys, truncated, for logging. It never includes values.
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
