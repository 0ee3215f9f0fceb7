package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringcache/ringcache/server/replay"
)

// Export is Capture for the journals in dirs, and needs no Target. It refuses damage unless skipDamaged is set.
func (b *Backup) Export(ctx context.Context, dirs []string, skipDamaged bool) (r Result, err error) {
	if b.body, err = newRDBBody(b.tempDir()); err != nil {
		return r, err
	}
	journals := replay.Journals{Dirs: dirs, SpoolDir: b.SpoolDir, Warn: func(err error) error {
		if errors.Is(err, replay.ErrDamaged) && !skipDamaged {
			return fmt.Errorf("%w; --skip-damaged exports the rest, in which keys may be missing or outdated", err)
		}
		b.Warn(err)
		return nil
	}}
	err = journals.Dump(ctx, time.Now().UnixMilli(), func(key replay.Key) error {
		return errors.Join(ctx.Err(), b.addKey(key, &r))
	})
	if err == nil && r.Keys == 0 {
		err = errors.New("the journals have no keys")
	}
	r.RDBVersion, r.Attempts = int(b.body.version), 1
	return r, err
}
