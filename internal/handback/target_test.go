package handback

import (
	"testing"

	"github.com/ringcache/ringcache/internal/takeover"
)

var servers = map[string]uint16{
	"redis-4.0": 0, "redis-5": 9, "redis 6.2.6": 9, "redis:7": 10, "Redis-7.2": 11, "redis:7.4-alpine": 12, "redis-8.4": 12,
	"redis-8.6": 13, "redis-8.10": 14, "valkey-8.1": 11, "valkey 9.1.0": 80, "7.2": 0, "redis": 0, "keydb-6": 0,
}

func TestParseServer(t *testing.T) {
	for text, want := range servers {
		if got, err := ParseServer(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("%s: %d, %v; want %d", text, got, err, want)
		}
	}
}

func FuzzParseServer(f *testing.F) {
	for text := range servers {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if version, err := ParseServer(text); err == nil && serversOf(version) == "" {
			t.Errorf("no server reads version %d", version)
		}
	})
}

func TestVersionFor(t *testing.T) {
	for origin, want := range map[takeover.Origin]uint16{
		{}:                                 10,
		{RDBVersion: 8}:                    0,
		{RDBVersion: 9}:                    9,
		{RDBVersion: 12}:                   12,
		{RDBVersion: 17}:                   14,
		{RDBVersion: 81}:                   80,
		{Server: "valkey 8.1.0"}:           11,
		{AppendOnly: true}:                 9,
		{AppendOnly: true, Manifest: true}: 10,
		{RDBVersion: 9, Manifest: true}:    10,
	} {
		if got, err := versionFor(origin); got != want || (err != nil) != (want == 0) {
			t.Errorf("%+v: %d, %v; want %d", origin, got, err, want)
		}
	}
}
