package takeover

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/ringcache/ringcache/internal/durable"
)

const (
	recordName     = "takeover.json"
	maxRecordBytes = 4096
)

// Record is what a data directory remembers of Redis's files. It lists only those that the node has seen last, so any
// other is new, even if it has been there before.
type Record struct {
	// Unfinished means that the node's keys, if any, are a part of a file's. The next start loads the files again.
	Unfinished bool `json:"unfinished,omitempty"`
	// Loaded has the fingerprints of the files that were loaded or saved. Version 0.4.0 has included those of Older.
	Loaded []string `json:"loaded,omitempty"`
	// Older has those of files that are known to precede the node's keys, but are not what Redis would load.
	Older []string `json:"older,omitempty"`
	// Ignored has those of the other files that were present while the node ran.
	Ignored []string `json:"ignored,omitempty"`
	// Origin is zero unless a release after 0.4.0 has loaded files of Redis.
	Origin Origin `json:"origin,omitzero"`
}

// Origin describes the server whose files a node has loaded last.
type Origin struct {
	Names
	// RDBVersion is that of its RDB file or of the base of its append-only files, or 0 if it has written neither.
	RDBVersion int `json:"rdb_version,omitempty"`
	// Server is "redis" or "valkey", and a version, as in "redis 7.0.15". It is "" if the files did not say.
	Server string `json:"server,omitempty"`
	// AppendOnly says that the keys came from append-only files, and Manifest that those had the layout of Redis 7.
	AppendOnly bool `json:"appendonly,omitempty"`
	Manifest   bool `json:"manifest,omitempty"`
}

// ReadRecord returns the record of a data directory, which is zero if there is none.
func ReadRecord(dir string) (r Record, _ error) {
	f, err := os.Open(filepath.Join(dir, recordName))
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	} else if err != nil {
		return r, err
	}
	defer f.Close()
	if err := json.NewDecoder(io.LimitReader(f, maxRecordBytes)).Decode(&r); err != nil {
		return r, fmt.Errorf("%s is damaged: %w; delete it if this node has finished loading Redis's files", f.Name(), err)
	}
	return r, nil
}

// Write replaces the record atomically and durably. It writes nothing if that would change nothing, so that a node
// starts on a full disk as it would without a record.
func (r Record) Write(dir string) error {
	stored, err := ReadRecord(dir)
	text := r.encode()
	if err == nil && bytes.Equal(text, stored.encode()) {
		return nil
	}
	path := filepath.Join(dir, recordName)
	if err := durable.WriteFile(path+".tmp", text); err != nil {
		return err
	}
	return durable.Rename(path+".tmp", path)
}

func (r Record) encode() []byte {
	text, _ := json.Marshal(r) // strings and numbers cannot fail
	return append(text, '\n')
}

// Standing returns the standing of one of the files.
func (r Record) Standing(f Files, which File) Standing {
	if f.Path(which) == "" {
		return Absent
	}
	switch id := f.fingerprint(which); {
	case which == RDB && IsLastSave(f.RDB):
		return Saved
	case slices.Contains(r.Loaded, id):
		return Loaded
	case slices.Contains(r.Older, id):
		return Older
	case slices.Contains(r.Ignored, id):
		return Ignored
	}
	return New
}

// Note returns the record of a node that runs with these files present. outdates says that its journal may be newer
// than those that are new, which then count as ignored.
func (r Record) Note(f Files, outdates bool) Record {
	next := Record{Origin: r.Origin}
	for _, which := range []File{RDB, AOF} {
		switch standing := r.Standing(f, which); standing {
		case Loaded, Saved: // a save under another name takes the receipt
			next.Loaded = append(next.Loaded, f.fingerprint(which))
		case Older:
			next.Older = append(next.Older, f.fingerprint(which))
		case New, Ignored:
			if outdates || standing == Ignored {
				next.Ignored = append(next.Ignored, f.fingerprint(which))
			}
		case Absent:
		}
	}
	return next
}

// Update is [Record.Note] for a running node. It also returns the standing of the RDB file.
func Update(dir string, n Names, outdates bool) (Standing, error) {
	r, err := ReadRecord(dir)
	if err != nil || r.Unfinished {
		return New, err
	}
	f := Find(dir, n)
	return r.Standing(f, RDB), r.Note(f, outdates).Write(dir)
}

// Unwatched returns r for a start whose predecessor has not watched the files, and may have run without their keys.
func (r Record) Unwatched() Record {
	r.Loaded, r.Older = nil, slices.Concat(r.Loaded, r.Older)
	return r
}

// Finish records that the node has loaded one of the files, which supersedes the other one and the last save.
func Finish(dir string, n Names, loaded File, from Origin) (Record, error) {
	r, f := Record{Origin: from}, Find(dir, n)
	for _, which := range []File{RDB, AOF} {
		if which == loaded {
			r.Loaded = append(r.Loaded, f.fingerprint(which))
		} else if f.Path(which) != "" {
			r.Older = append(r.Older, f.fingerprint(which))
		}
	}
	if err := forgetLastSave(dir); err != nil {
		return r, err
	}
	return r, r.Write(dir)
}
