package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/progress"
)

type bigkeysCmd struct {
	Limit int  `default:"20" placeholder:"N" help:"Number of keys to list, at most 1024."`
	Last  bool `help:"Show the result of the most recent scan instead of starting a new one."`
}

func (*bigkeysCmd) Help() string {
	return `Starts a throttled background scan on every node, or joins the one that is running, and waits for the result. If you
interrupt cachectl, the scan continues, and --last shows its result. LENGTH is the number of bytes in a string, or of elements in
a collection.

    cachectl bigkeys --limit 10
    cachectl bigkeys --last -o json | jq -r '.keys[].key'`
}

func (b *bigkeysCmd) Validate() error {
	if b.Limit < 1 || b.Limit > maxTopKeys {
		return fmt.Errorf("--limit must be from 1 to %d", maxTopKeys)
	}
	return nil
}

// bigkeysView is the reply of the bigkeys view.
type bigkeysView struct {
	State     string `json:"state"` // none, running or done
	Scanned   int    `json:"scanned"`
	Total     int    `json:"total"`
	StartedMs int64  `json:"started_ms"`
	Keys      []struct {
		listedKey
		Type  string `json:"type"`
		Bytes int64  `json:"bytes"`
	} `json:"keys"`
	Missing []client.Silent `json:"missing"`
}

func (b *bigkeysCmd) Run(e *env) error {
	v, raw, err := b.scan(e)
	if err != nil {
		return err
	}
	defer e.showMissing(v.Missing)
	if v.State == "none" {
		return errors.New("no scan result is available; run `cachectl bigkeys` to start a scan")
	}
	return e.print(raw, func() {
		rows := make([][]any, len(v.Keys))
		for i, k := range v.Keys {
			rows[i] = []any{ellipsis(keyText(k.name()), k.Cut), k.Type, bytesText(k.Bytes), k.Length, k.Slot, k.DB, k.Node}
		}
		e.table([]any{"key", "type", "memory", "length", "slot", "db", "node"}, rows, "slot")
		if e.tty {
			fmt.Fprintf(e.stdout, "\nScanned %s, starting at %s.\n", counted(v.Scanned, "key"), timeText(v.StartedMs))
		}
	})
}

// scan polls until no scan is running, and returns the last reply.
func (b *bigkeysCmd) scan(e *env) (*bigkeysView, []byte, error) {
	var rate progress.Estimator
	view := e.newProgressView()
	defer view.end()
	if !b.Last {
		err := e.change(viewTimeout, func(ctx context.Context, c *client.Conn) error {
			return c.View(ctx, "bigkeys", map[string]any{"start": true, "count": b.Limit}, new(bigkeysView))
		})
		if err != nil {
			return nil, nil, explainUnsupported(e.addr, err)
		}
	}
	for {
		v := &bigkeysView{}
		raw, err := e.view("bigkeys", map[string]any{"start": false, "count": b.Limit}, v)
		if err != nil || v.State != "running" {
			return v, raw, err
		}
		if f := rate.Observe(time.Now(), int64(v.Scanned), int64(v.Total)); e.redraws() {
			view.show(f.Share(), withTimeLeft(fmt.Sprintf("%d of %d keys scanned", v.Scanned, v.Total), f))
		}
		select {
		case <-time.After(watchEvery):
		case <-e.ctx.Done():
			return nil, nil, e.ctx.Err()
		}
	}
}
