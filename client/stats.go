package client

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
)

// SlotStat is a slot's size, and its load since the node became its primary.
type SlotStat struct {
	Slot      int     `json:"slot"`
	Keys      int64   `json:"keys"`
	Bytes     int64   `json:"bytes"` // memory of entries, index and structures
	Ops       int64   `json:"ops"`
	OpsPerSec float64 `json:"ops_per_sec"` // moving average
	CPUMicros int64   `json:"cpu_usec"`
	NetIn     int64   `json:"net_in"`  // bytes of requests
	NetOut    int64   `json:"net_out"` // bytes of replies
}

// Metrics that SlotStats can sort by. Other CLUSTER SLOT-STATS metrics work too.
const (
	ByKeys      = "key-count"
	ByBytes     = "memory-bytes"
	ByCPU       = "cpu-usec"
	ByOpsPerSec = "ops-per-sec"
)

// SlotStats returns up to limit of the connected node's primary slots, in descending order of metric.
func (c *Conn) SlotStats(ctx context.Context, metric string, limit int) ([]SlotStat, error) {
	v, err := c.cluster(ctx, "SLOT-STATS", "ORDERBY", metric, "LIMIT", strconv.Itoa(limit), "DESC")
	if err != nil {
		return nil, err
	}
	rows, err := v.Array()
	if err != nil {
		return nil, err
	}
	list := make([]SlotStat, len(rows))
	for i, row := range rows {
		if list[i], err = slotStat(row); err != nil {
			return nil, fmt.Errorf("CLUSTER SLOT-STATS: %w", err)
		}
	}
	return list, nil
}

// slotStat parses one row of CLUSTER SLOT-STATS, ignoring unknown metrics.
func slotStat(row Value) (s SlotStat, err error) {
	if len(row.Elems) < 2 {
		return s, errors.New("a row without statistics")
	}
	slot, err := slotNumber(row.Elems[0])
	if err != nil {
		return s, err
	}
	s.Slot = slot
	err = eachField(row.Elems[1], func(name string, v Value) (err error) {
		switch name {
		case ByKeys:
			s.Keys, err = count(v)
		case ByBytes:
			s.Bytes, err = count(v)
		case ByCPU:
			s.CPUMicros, err = count(v)
		case ByOpsPerSec:
			s.OpsPerSec, err = rate(v)
		case "ops":
			s.Ops, err = count(v)
		case "network-bytes-in":
			s.NetIn, err = count(v)
		case "network-bytes-out":
			s.NetOut, err = count(v)
		}
		return err
	})
	return s, err
}

// HotKey is a frequently used key. Its recent rate lies between OpsPerSec and OpsPerSec+Error.
type HotKey struct {
	Key       []byte // truncated if shorter than Length
	Length    int64  // length of the full key
	Slot      int
	DB        int
	OpsPerSec float64
	Error     float64
}

// HotKeys returns up to n of the connected node's hottest keys, hottest first.
func (c *Conn) HotKeys(ctx context.Context, n int) ([]HotKey, error) {
	v, err := c.Do(ctx, "CLUSTER", "HOTKEYS", "COUNT", strconv.Itoa(n))
	if err != nil {
		return nil, err
	}
	rows, err := v.Array()
	if err != nil {
		return nil, err
	}
	keys := make([]HotKey, len(rows))
	for i, row := range rows {
		if keys[i], err = hotKey(row); err != nil {
			return nil, fmt.Errorf("CLUSTER HOTKEYS: %w", err)
		}
	}
	return keys, nil
}

// hotKey reads one row of CLUSTER HOTKEYS.
func hotKey(row Value) (k HotKey, err error) {
	err = eachField(row, func(name string, v Value) (err error) {
		switch name {
		case "key":
			var key string
			key, err = v.Text()
			k.Key = []byte(key)
		case "length":
			k.Length, err = count(v)
		case "slot":
			k.Slot, err = slotNumber(v)
		case "db":
			var db int64
			db, err = count(v)
			k.DB = int(db)
		case "ops-per-sec":
			k.OpsPerSec, err = rate(v)
		case "error":
			k.Error, err = rate(v)
		}
		return err
	})
	if err == nil && (k.Key == nil || k.Length < int64(len(k.Key))) {
		err = errors.New("a row without its key")
	}
	return k, err
}

// eachField calls fn with the fields of a map, which RESP2 shows as an array.
func eachField(v Value, fn func(name string, v Value) error) error {
	fields, err := v.Array()
	if err != nil {
		return err
	}
	if len(fields)%2 != 0 {
		return errors.New("a field without a value")
	}
	for i := 0; i < len(fields); i += 2 {
		name, err := fields[i].Text()
		if err != nil {
			return err
		}
		if err := fn(name, fields[i+1]); err != nil {
			return fmt.Errorf("%.40q: %w", name, err)
		}
	}
	return nil
}

func slotNumber(v Value) (int, error) {
	n, err := v.Int64()
	if err == nil && (n < 0 || n >= TotalSlots) {
		err = fmt.Errorf("slot %d", n)
	}
	return int(n), err
}

func count(v Value) (int64, error) {
	n, err := v.Int64()
	if err == nil && n < 0 {
		err = fmt.Errorf("a count of %d", n)
	}
	return n, err
}

func rate(v Value) (float64, error) {
	f, err := v.Float64()
	if err == nil && (math.IsNaN(f) || math.IsInf(f, 0) || f < 0) {
		err = fmt.Errorf("a rate of %v", f)
	}
	return f, err
}
