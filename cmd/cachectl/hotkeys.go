package main

import (
	"fmt"
	"unicode/utf8"

	"github.com/ringcache/ringcache/client"
)

// maxTopKeys is the largest number of keys that a node lists.
const maxTopKeys = 1024

type hotkeysCmd struct {
	Limit int `default:"20" placeholder:"N" help:"Number of keys to list, at most 1024."`
	watchFlags
}

func (*hotkeysCmd) Help() string {
	return `Nodes sample one in 64 key accesses over roughly the last ten seconds, so rates are estimates: a key's rate is between OPS/S and
OPS/S plus MARGIN ("error" in JSON). Key names are truncated to 128 bytes; NAME-LENGTH is the full length.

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
	top, missing, err := e.hotKeys(h.Limit)
	if unsupported(err) {
		top, err = e.legacyHotKeys(h.Limit)
	}
	if err != nil {
		return err
	}
	defer e.showMissing(missing)
	for i, k := range top {
		if !utf8.ValidString(k.Key) {
			top[i].KeyBytes = []byte(k.Key)
		}
	}
	if e.json {
		return e.writeJSON(top)
	}
	rows := make([][]any, len(top))
	for i, k := range top {
		rows[i] = []any{keyText(k.Key), k.Length, k.Slot, k.DB, k.Node.Addr, rateText(k.OpsPerSec), rateText(k.Error)}
	}
	e.table([]any{"key", "name-length", "slot", "db", "node", "ops/s", "margin"}, rows, "name-length")
	return nil
}

// hotKeys fetches the hotkeys view, and adds the node IDs.
func (e *env) hotKeys(limit int) ([]hotKey, []client.Silent, error) {
	var view struct {
		Keys []struct {
			listedKey
			OpsPerSec float64 `json:"ops_per_sec"`
			Error     float64 `json:"error"`
		} `json:"keys"`
		Missing []client.Silent `json:"missing"`
	}
	if _, err := e.view("hotkeys", map[string]any{"count": limit}, &view); err != nil {
		return nil, nil, err
	}
	s, err := e.status(e.ctx)
	if err != nil {
		return nil, nil, err
	}
	ids := map[string]string{}
	for _, n := range s.Nodes {
		if n.Alive() || ids[n.Addr] == "" {
			ids[n.Addr] = n.ID
		}
	}
	top := make([]hotKey, len(view.Keys))
	for i, k := range view.Keys {
		top[i] = hotKey{
			Key: k.name(), Length: k.Length, Slot: k.Slot, DB: k.DB,
			Node: client.SlotNode{ID: ids[k.Node], Addr: k.Node}, OpsPerSec: k.OpsPerSec, Error: k.Error,
		}
	}
	return top, view.Missing, nil
}
