package handback

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringcache/ringcache/internal/takeover"
	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
	"github.com/ringcache/ringcache/server/replay"
)

// read passes the node's function libraries and keys to w.
func (j *job) read(ctx context.Context, w *writer) (err error) {
	now := time.Now().UnixMilli()
	if j.node.HasJournal {
		j.Source = j.path("journal")
		return j.readJournal(ctx, now, w)
	}
	if j.Source, err = j.findSnapshot(); err != nil {
		return err
	}
	j.Warn(fmt.Errorf("the node has no journal, so the keys are those of %s, without any later writes", j.Source))
	return j.readSnapshot(ctx, now, w)
}

func (j *job) readJournal(ctx context.Context, now int64, w *writer) error {
	for _, source := range j.node.Libraries {
		w.addLibrary([]byte(source))
	}
	journals := replay.Journals{Dirs: []string{j.Source}, Alone: true, SpoolDir: j.SpoolDir, Warn: func(err error) error {
		if !j.SkipDamaged {
			return fmt.Errorf("%w; --skip-damaged hands back the rest, in which keys may be missing or outdated", err)
		}
		j.Warn(err)
		return nil
	}}
	return journals.Dump(ctx, now, func(key replay.Key) error { return errors.Join(ctx.Err(), w.addKey(key)) })
}

// findSnapshot returns the node's last save, or else the RDB file that it has loaded. It looks at all files, because
// an earlier run may have set that one aside.
func (j *job) findSnapshot() (loaded string, _ error) {
	for _, path := range list(j.Dir) {
		switch j.record.Standing(takeover.Files{RDB: path}, takeover.RDB) {
		case takeover.Saved:
			return path, nil
		case takeover.Loaded:
			if formerName(path) == j.target.former.DBFilename {
				loaded = path
			}
		default:
		}
	}
	files := takeover.Find(j.Dir, j.target.former)
	switch {
	case j.record.Standing(files, takeover.AOF) == takeover.Loaded: // it may be newer than the RDB file
		return "", errors.New("the node has no journal and has saved no RDB file, so its writes are lost: start Redis with its files as they are")
	case loaded == "":
		return "", errors.New("the node has no journal and has saved no RDB file, so the directory has none of its keys")
	}
	return loaded, nil
}

// readSnapshot loads the file as a node would, so that its values get the same encodings as those of a journal.
func (j *job) readSnapshot(ctx context.Context, now int64, w *writer) error {
	keys := replay.NewCommands(j.SpoolDir)
	defer keys.Close()
	var payload []byte
	_, err := eachEntry(ctx, j.Source, rdbfile.DefaultMaxPayload, func(e *rdbfile.Entry) error {
		switch expired := e.ExpireAt != 0 && e.ExpireAt <= now; {
		case e.Kind == rdbfile.Function:
			w.addLibrary(e.Value)
		case e.Kind == rdbfile.Unsupported:
			w.reject(Unsupported{DB: e.DB, Key: e.Key, Reason: e.Reason})
		case e.Kind != rdbfile.Key, expired:
		case e.DB >= replay.Databases:
			return fmt.Errorf("database %d is out of range", e.DB)
		default:
			payload = e.Payload.AppendTo(payload[:0])
			return keys.Restore(e.DB, e.Key, payload, e.ExpireAt)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("%s: %w", j.Source, err)
	}
	return keys.Dump(func(key replay.Key) error { return errors.Join(ctx.Err(), w.addKey(key)) })
}
