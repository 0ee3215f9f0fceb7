package scan

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"strconv"

	"github.com/ringcache/ringcache/client"
)

// recentKeys is the least number of keys that a Cursor remembers. SCAN repeats keys when its hash table shrinks, and
// only those of the bucket that it has reached, so a repetition follows soon after the original.
const recentKeys = 8 * PageKeys

// Cursor lists the keys of one database.
type Cursor struct {
	DB int

	position      string // "" at the start, "0" at the end
	recent, older map[[sha256.Size]byte]bool
}

// Done reports whether all keys have been listed.
func (cur *Cursor) Done() bool { return cur.position == "0" }

// Next returns the next page of keys, which may be empty.
func (cur *Cursor) Next(ctx context.Context, c *Conn) (keys []string, err error) {
	replies, err := c.pipeline(ctx, cur.DB, []string{"SCAN", cmp.Or(cur.position, "0"), "COUNT", strconv.Itoa(PageKeys)})
	if err != nil {
		return nil, err
	}
	page := replies[0].Elems
	if len(page) != 2 || page[0].Str == "" || page[1].Kind != client.KindArray {
		return nil, fmt.Errorf("%s: SCAN: %w", c.name, cmp.Or(replies[0].Err(), client.ErrProtocol))
	}
	cur.position = page[0].Str
	for _, key := range page[1].Elems {
		if !cur.repeats(key.Str) {
			keys = append(keys, key.Str)
		}
	}
	return keys, nil
}

// repeats records a key, and reports whether it was listed recently.
func (cur *Cursor) repeats(key string) bool {
	hash := sha256.Sum256([]byte(key))
	if cur.recent[hash] || cur.older[hash] {
		return true
	}
	if cur.recent == nil || len(cur.recent) == recentKeys {
		cur.older, cur.recent = cur.recent, make(map[[sha256.Size]byte]bool, len(cur.recent))
	}
	cur.recent[hash] = true
	return false
}
