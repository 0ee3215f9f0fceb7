package boot

import (
	"bytes"
	"log/slog"
	"testing"

	"github.com/ringcache/ringcache/internal/config"
)

func TestMemoryChecks(t *testing.T) {
	for name, c := range map[string]struct {
		memory          int64
		old, now        config.Size
		warned, refused bool
	}{
		"unknown":         {now: 1 << 40},
		"tiny":            {memory: 8 << 20, refused: true},
		"low":             {memory: 32 << 20, warned: true},
		"80%":             {memory: 1 << 30, now: 1 << 30 * 80 / 100},
		"75% of little":   {memory: 256 << 20, now: 192 << 20, warned: true},
		"allowance left":  {memory: 256 << 20, now: 128 << 20},
		"above the limit": {memory: 1 << 30, now: 2 << 30, warned: true},
		"unchanged":       {memory: 1 << 30, old: 2 << 30, now: 2 << 30},
	} {
		var out bytes.Buffer
		log := slog.New(slog.NewTextHandler(&out, nil))
		err := checkMemory(log, c.memory)
		warnMaxMemory(log, c.old, c.now, c.memory)
		if (err != nil) != c.refused || (out.Len() > 0) != c.warned {
			t.Errorf("%s: error %v, log %q", name, err, &out)
		}
	}
}
