package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/ringcache/ringcache/client"
)

// maxTopKeys is the largest number of keys that a node lists.
const maxTopKeys = 1024

type hotkeysCmd struct {
	Limit int `default:"20" placeholder:"N" help:"Show so many keys, at most 1024."`
	watchFlags
}

func (*hotkeysCmd) Help() string {
	return `The keys that are used most of late, over all nodes. Nodes look at one use in 64, and forget within some ten seconds: a key is
used at least "ops/s" times a second, and at most "error" more. A key that is longer than 128 bytes is shown by its beginning;
"length" is that of the whole key.

    cachectl hotkeys -o json | jq -r '.[] | select(.ops_per_sec > 1000) | .key'`
}

func (h *hotkeysCmd) Validate() error {
	if h.Limit < 1 || h.Limit > maxTopKeys {
		return fmt.Errorf("--limit must be from 1 to %d", maxTopKeys)
	}
	return nil
}

// hotKey is one output row. KeyBytes is set only for invalid UTF-8, which JSON would corrupt in Key.
type hotKey struct {
	Key       string          `json:"key"`
	KeyBytes  []byte          `json:"key_base64,omitempty"`
	Length    int64           `json:"length"`
	Slot      int             `json:"slot"`
	DB        int             `json:"db"`
	Node      client.SlotNode `json:"node"`
	OpsPerSec float64         `json:"ops_per_sec"`
	Error     float64         `json:"error"`

	nodeOps float64 // operations per second at Node alone
}

func (h *hotkeysCmd) Run(e *env) error {
	type identity struct {
		key    string
		length int64
		db     int
	}
	byKey := map[identity]*hotKey{}
	err := e.forEachPrimary(func(ctx context.Context, n client.NodeStatus, c *client.Conn) error {
		keys, err := c.HotKeys(ctx, h.Limit)
		for _, k := range keys {
			id := identity{string(k.Key), k.Length, k.DB}
			sum := byKey[id]
			if sum == nil {
				sum = &hotKey{Key: id.key, Length: k.Length, Slot: k.Slot, DB: k.DB}
				byKey[id] = sum
			}
			sum.OpsPerSec += k.OpsPerSec
			sum.Error += k.Error
			if k.OpsPerSec >= sum.nodeOps { // replicas and former primaries may report the key too
				sum.nodeOps, sum.Node = k.OpsPerSec, client.SlotNode{ID: n.ID, Addr: n.Addr}
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	top := make([]hotKey, 0, len(byKey))
	for _, k := range byKey {
		if !utf8.ValidString(k.Key) {
			k.KeyBytes = []byte(k.Key)
		}
		top = append(top, *k)
	}
	slices.SortFunc(top, func(a, b hotKey) int {
		return cmp.Or(cmp.Compare(b.OpsPerSec, a.OpsPerSec), cmp.Compare(a.Key, b.Key), cmp.Compare(a.DB, b.DB), cmp.Compare(a.Length, b.Length))
	})
	top = top[:min(h.Limit, len(top))]
	if e.json {
		return e.writeJSON(top)
	}
	rows := make([][]any, len(top))
	for i, k := range top {
		rows[i] = []any{keyText(k.Key), k.Length, k.Slot, k.DB, k.Node.Addr, rateText(k.OpsPerSec), rateText(k.Error)}
	}
	e.table([]any{"key", "length", "slot", "db", "node", "ops/s", "error"}, rows)
	return nil
}

// keyText shows a key as one word that is safe for a terminal. Keys with other characters are quoted as in Go.
func keyText(key string) string {
	needsQuote := func(r rune) bool { return r == utf8.RuneError || r == '"' || unicode.IsSpace(r) || !unicode.IsPrint(r) }
	if key == "" || strings.ContainsFunc(key, needsQuote) {
		return strings.ReplaceAll(strconv.Quote(key), " ", `\x20`)
	}
	return key
}
