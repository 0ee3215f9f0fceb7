package command

import (
	"strconv"
	"strings"
)

const (
	maxDescribedKeys     = 8
	maxDescribedKeyBytes = 64
)

// Describe returns the command's name and first keys, truncated, for logging. It never includes values.
func (c *Ctx) Describe() string {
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
		if n == maxDescribedKeys {
			b.WriteString(" and " + strconv.Itoa(len(pos)-n) + " more")
			break
		}
		key, cut := c.Args[i], ""
		if len(key) > maxDescribedKeyBytes {
			key, cut = key[:maxDescribedKeyBytes], "..."
		}
		b.WriteString(" " + strconv.Quote(string(key)) + cut)
	}
	return b.String()
}
