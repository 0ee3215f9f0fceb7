package handback

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"time"

	"github.com/ringcache/ringcache/internal/rdbconv"
	"github.com/ringcache/ringcache/internal/rdbmodule"
	"github.com/ringcache/ringcache/internal/transfer/backup"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/replay"
)

const (
	// maxUnsupported is how many keys and libraries a Result lists, and maxNameBytes how much of each name.
	maxUnsupported = 10_000
	maxNameBytes   = 1024
	// activeTimeVersion is the first RDB version that has the active times of a stream's consumers.
	activeTimeVersion = 11
)

// ErrUnsupported means that the server cannot hold what [Result.Unsupported] lists.
var ErrUnsupported = errors.New("the server cannot hold all keys and functions")

// Unsupported is a key or a function library that the server cannot hold.
type Unsupported struct {
	DB      int
	Key     []byte
	Library string // the first line of its source; "" for a key
	Reason  string
}

// writer converts keys for the target.
type writer struct {
	*job
	file *backup.RDBWriter
}

// writeRDB writes all that the target can hold, and sets j.Contents.
func (j *job) writeRDB(ctx context.Context, to io.Writer) (err error) {
	w := &writer{j, backup.NewRDBWriter(to, j.target.version)}
	w.file.Aux("ctime", strconv.FormatInt(time.Now().Unix(), 10))
	w.file.Aux(stampField, j.stamp())
	j.Contents = Contents{}
	if err := j.read(ctx, w); err != nil {
		return err
	}
	if j.UnsupportedCount > 0 && !j.SkipUnsupported {
		return ErrUnsupported
	}
	j.Bytes, err = w.file.Finish()
	return err
}

func (w *writer) reject(u Unsupported) {
	if w.UnsupportedCount++; len(w.Unsupported) < maxUnsupported {
		u.Key = bytes.Clone(u.Key[:min(len(u.Key), maxNameBytes)])
		w.Unsupported = append(w.Unsupported, u)
	}
}

func (w *writer) addLibrary(source []byte) {
	firstLine, _, _ := bytes.Cut(source[:min(len(source), maxNameBytes)], []byte("\n"))
	switch {
	case w.target.version == rdbconv.OldestVersion:
		w.reject(Unsupported{Library: string(firstLine), Reason: "functions need Redis 7.0"})
	case !w.target.isValkey && replay.NeedsValkey(source):
		w.reject(Unsupported{Library: string(firstLine), Reason: "only Valkey has the global `server`"})
	default:
		w.Functions++
		w.file.Library(source)
	}
}

func (w *writer) addKey(key replay.Key) error {
	value, err := rdbconv.Downgrade(w.encodingOf(key), w.target.version)
	if errors.Is(err, rdbconv.ErrTooNew) {
		w.reject(Unsupported{DB: key.DB, Key: key.Name, Reason: err.Error()})
		return nil
	} else if err != nil {
		return fmt.Errorf("key %.200q: %w", key.Name, err)
	}
	if reason := w.missingModule(value); reason != "" {
		w.reject(Unsupported{DB: key.DB, Key: key.Name, Reason: reason})
		return nil
	}
	w.Keys++
	return w.file.Key(key, value)
}

// encodingOf chooses between the two encodings of a stream. Valkey 9 has the listpacks of Redis 8.8.
func (w *writer) encodingOf(key replay.Key) []byte {
	since := uint16(activeTimeVersion)
	if key.NeedsRedis88 {
		since = rdb.MaxVersion
	}
	if key.Redis88 != nil && w.target.version >= since {
		return key.Redis88
	}
	return key.Value
}

// missingModule returns why the server cannot load a module's value, or "". A file does not say which modules its
// server has, and a server does not start with a value whose module it lacks.
func (w *writer) missingModule(value []byte) string {
	if rdb.Type(value[0]) != rdb.TypeModule {
		return ""
	}
	r := rdb.NewReader(value[1:], math.MaxInt32)
	id, _ := r.Length() // the keyspace has encoded it
	switch name := rdbmodule.ID(id).Name(); {
	case name == "ReJSON-RL" && w.JSON, name == "MBbloom--" && w.Bloom:
		return ""
	case name == "ReJSON-RL":
		return "a JSON document; if the server has that module, add --modules json"
	case name == "MBbloom--":
		return "a Bloom filter; if the server has RedisBloom, add --modules bloom"
	default:
		return "a value of the module type " + name
	}
}
