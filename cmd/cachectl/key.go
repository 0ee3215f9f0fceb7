package main

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/internal/humanize"
)

type keyCmd struct {
	Key    string `arg:"" help:"Name of the key. Put -- before a name that begins with a dash."`
	DB     int    `short:"n" name:"db" default:"0" help:"Database number."`
	Quoted bool   `help:"The name is in double quotes with backslash escapes, as hotkeys and bigkeys print binary names."`
	watchFlags
}

func (*keyCmd) Help() string {
	return `The length is the number of bytes in a string, or of elements in a collection. For a string, the first 256 bytes of the value
are shown. If the key does not exist, the command shows where it would be stored, and exits with 0.

    cachectl key user:42
    cachectl key --quoted '"id\x00\xff"'
    cachectl key user:42 -o json | jq .exists`
}

func (k *keyCmd) Validate() error {
	if k.DB < 0 {
		return errors.New("--db must not be negative")
	}
	_, err := k.name()
	return err
}

func (k *keyCmd) name() (string, error) {
	if !k.Quoted {
		return k.Key, nil
	}
	name, err := strconv.Unquote(k.Key)
	if err != nil {
		return "", errors.New(`--quoted requires a name in double quotes, such as '"id\x00"'`)
	}
	return name, nil
}

// keyView is the reply of the key view.
type keyView struct {
	Slot       int      `json:"slot"`
	Exists     bool     `json:"exists"`
	Type       string   `json:"type"`
	Encoding   string   `json:"encoding"`
	TTLMs      int64    `json:"ttl_ms"` // -1: no expiry
	Bytes      int64    `json:"bytes"`
	Length     int64    `json:"length"`
	Primary    string   `json:"primary"`
	Replicas   []string `json:"replicas"`
	Preview    string   `json:"preview"`
	PreviewCut bool     `json:"preview_cut"`
}

func (k *keyCmd) Run(e *env) error {
	name, err := k.name()
	if err != nil {
		return err
	}
	var v keyView
	raw, err := e.view("key", map[string]any{"key": escapeKey(name), "db": k.DB}, &v)
	if err != nil {
		return err
	}
	return e.print(raw, func() {
		field := func(label string, value any) { fmt.Fprintf(e.stdout, "%-10s%s\n", label, plain(fmt.Sprint(value))) }
		field("key", keyText(name))
		field("db", k.DB)
		if v.Exists {
			field("type", v.Type)
			field("encoding", v.Encoding)
			field("ttl", ttlText(v.TTLMs))
			field("memory", bytesText(v.Bytes))
			field("length", v.Length)
		} else {
			field("type", "none (the key does not exist)")
		}
		field("slot", v.Slot)
		field("primary", cmp.Or(v.Primary, "none"))
		field("replicas", cmp.Or(strings.Join(v.Replicas, ", "), "none"))
		if v.Preview != "" {
			field("value", ellipsis(v.Preview, v.PreviewCut))
		}
	})
}

func ttlText(ms int64) string {
	switch {
	case ms < 0:
		return "none"
	case ms < 1000:
		return fmt.Sprintf("%dms", ms)
	}
	return humanize.Age(ms / 1000)
}
