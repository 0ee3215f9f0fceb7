package config

import (
	"fmt"
	"log/slog"
)

// noteDatabases records and warns that text, the value of databases, asks for more than a node has. The number is part
// of the formats that nodes exchange, so it cannot be a choice of one node.
func (c *Config) noteDatabases(text string) {
	if n, err := parseInt(text); err == nil && n > int64(c.Databases) {
		c.AskedDatabases = int(n)
		c.Notes = append(c.Notes, Note{slog.LevelWarn, fmt.Sprintf(
			"databases %d: ringcache has only %d databases, so SELECT fails above %d; use key prefixes, or a second cluster", n, c.Databases, c.Databases-1)})
	}
}
