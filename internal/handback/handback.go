// Package handback prepares the data directory of a stopped single node for the Redis or Valkey that it has replaced.
//
// It writes the node's keys to a hidden RDB file (write.go), in a format that this server reads (target.go). Only when
// that is complete does it set the older files aside, and give the new ones their names (install.go). The journal stays
// unchanged, and a file that has supplied the keys is only renamed (source.go), so a run can be repeated after a crash.
// The new files carry a stamp, by which that run tells them from files that Redis has written since (stamp.go).
package handback

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/ringcache/ringcache/internal/takeover"
	"github.com/ringcache/ringcache/server/replay"
)

// Options describe one run. All but Dir and Warn are optional.
type Options struct {
	Dir  string
	Warn func(error)

	// Server and Names override what the directory says about the server that was replaced.
	Server string // see ParseServer
	Names  takeover.Names

	JSON, Bloom     bool // the server has that module
	NoAppendOnly    bool // write only the RDB file
	SkipUnsupported bool // leave out what the server cannot hold
	SkipDamaged     bool // read past damage in the journal
	SpoolDir        string

	freeBytes func(dir string) int64 // nil asks the file system
	afterStep func() error           // unless nil, is called after each change of the directory
}

// Result describes a run, also one that has failed.
type Result struct {
	Server     string `json:"server,omitempty"` // such as "Redis 7.0 and later, or Valkey"
	RDBVersion int    `json:"rdb_version,omitempty"`
	takeover.Names
	Source string `json:"source,omitempty"` // the journal's directory, or an RDB file
	Contents

	// Unchanged says that an earlier run has left the same files.
	Unchanged  bool     `json:"unchanged,omitempty"`
	RDB        string   `json:"rdb_file,omitempty"`
	AppendOnly string   `json:"appendonly_file,omitempty"` // a manifest, or the single file of Redis 6
	SetAside   []string `json:"set_aside,omitempty"`

	// UnsupportedCount counts the keys and libraries that the server cannot hold, and Unsupported lists the first.
	UnsupportedCount int64         `json:"unsupported_count"`
	Unsupported      []Unsupported `json:"-"`
}

// Contents describes an RDB file.
type Contents struct {
	Keys      int64 `json:"keys"`
	Functions int64 `json:"function_libraries"`
	Bytes     int64 `json:"bytes"`
}

// job is the state of one run.
type job struct {
	Options
	Result
	node   *replay.StoppedNode
	record takeover.Record
	target target
}

// Run hands a directory back. Unless the error is one of the disk, a run that fails has changed nothing.
func Run(ctx context.Context, o Options) (Result, error) {
	j := &job{Options: o}
	err := j.run(ctx)
	return j.Result, err
}

func (j *job) run(ctx context.Context) (err error) {
	if j.node, err = replay.OpenNode(j.Dir); errors.Is(err, replay.ErrRunning) {
		return fmt.Errorf("%w; stop the node first", err)
	} else if err != nil {
		return err
	}
	defer j.node.Close()
	if err := j.inspect(); err != nil {
		return err
	}
	hasRDB, hasAOF, err := j.checkFiles(ctx)
	if err != nil {
		return err
	}
	defer j.removeStaged()
	if j.Unchanged = hasRDB && hasAOF; !j.Unchanged {
		if err := j.stage(ctx, !hasAOF); err != nil {
			return err
		}
		if err := j.install(!hasRDB, !hasAOF); err != nil {
			return fmt.Errorf("%w; no key is lost: run the command again before you start a server", err)
		}
	}
	files := takeover.Find(j.Dir, j.target.names)
	j.RDB, j.AppendOnly = files.RDB, files.AOF
	return takeover.MarkHandback(j.Dir, j.target.names)
}

// inspect refuses a directory that lacks some of the keys, and chooses the target.
func (j *job) inspect() (err error) {
	if j.node.HasPeers {
		return errors.New("this node is a member of a larger cluster, and may lack keys: write all keys to an RDB file " +
			"with `cachectl backup FILE` while the cluster runs, or with `cachectl export FILE DIR...` from all stopped nodes")
	}
	if j.record, err = takeover.ReadRecord(j.Dir); err != nil {
		return err
	}
	if j.record.Unfinished {
		return errors.New("the node has not finished loading Redis's files, and has accepted no writes since: start Redis with them as they are")
	}
	if j.target, err = j.chooseTarget(); err != nil {
		return err
	}
	j.Result.Server, j.RDBVersion, j.Result.Names = serversOf(j.target.version), int(j.target.version), j.target.names
	return nil
}

func (j *job) path(elems ...string) string { return filepath.Join(j.Dir, filepath.Join(elems...)) }
