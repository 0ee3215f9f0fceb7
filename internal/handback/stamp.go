package handback

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/takeover"
	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
)

// stampField is the property that marks the files of a handback. Redis drops it when it rewrites a file. A list of the
// files beside them would do too, but no rename could change both at once. The stamp also makes the RDB file differ
// from the node's last save, so that the node's next start takes it for new.
const stampField = "ringcache-handback"

var errNoStamp = errors.New("no handback has written the file")

// stampPrefix identifies the node's last start, and thereby its keys.
func (j *job) stampPrefix() string { return fmt.Sprintf("%d ", j.node.Incarnation) }

// stamp adds all else that decides a file's contents.
func (j *job) stamp() string {
	return fmt.Sprint(j.stampPrefix(), j.target.version, j.JSON, j.Bloom, j.SkipUnsupported, j.SkipDamaged)
}

// checkFiles fails if Redis may have newer keys than the node. Otherwise, it reports which of the files are already as
// this run would leave them. Those must stay, because Redis may have opened them.
func (j *job) checkFiles(ctx context.Context) (hasRDB, hasAOF bool, err error) {
	current := map[takeover.Files]bool{}
	for _, files := range j.filesInPlace() {
		which := takeover.RDB
		if files.AOF != "" {
			which = takeover.AOF
		}
		if !j.record.Standing(files, which).IsForeign() {
			continue
		}
		stamp, contents := j.readOwn(ctx, files)
		if ctx.Err() != nil {
			return false, false, ctx.Err()
		} else if stamp == "" {
			return false, false, fmt.Errorf("%s may have newer keys than the node, because Redis or an operator has written it, and "+
				"the node has not loaded it: start Redis with the files as they are, or move that file away if it is outdated", files.Path(which))
		}
		if current[files] = stamp == j.stamp(); current[files] {
			j.Contents = contents
		}
	}
	files := takeover.Find(j.Dir, j.target.names)
	if hasAOF = current[takeover.Files{AOF: files.AOF}]; j.NoAppendOnly {
		hasAOF = files.AOF == ""
	}
	return current[takeover.Files{RDB: files.RDB}], hasAOF, nil
}

// filesInPlace returns each file that some server would load, by itself.
func (j *job) filesInPlace() (all []takeover.Files) {
	for _, n := range []takeover.Names{j.target.names, j.target.former} {
		found, single := takeover.Find(j.Dir, n), takeover.Find(j.Dir, takeover.Names{DBFilename: n.AppendFilename}).RDB
		for _, f := range []takeover.Files{{RDB: found.RDB}, {AOF: found.AOF}, {AOF: single}} {
			if f != (takeover.Files{}) && !slices.Contains(all, f) {
				all = append(all, f)
			}
		}
	}
	return all
}

// readOwn returns the stamp of a file, if a run since the node's last start has written it, and no write follows.
func (j *job) readOwn(ctx context.Context, files takeover.Files) (stamp string, c Contents) {
	paths := []string{files.RDB}
	if files.AOF != "" {
		paths, _ = files.AppendOnlyFiles()
	}
	hasWrites := func(path string) bool {
		info, err := os.Stat(path)
		return err != nil || info.Size() > 0
	}
	if len(paths) == 0 || !isRegular(paths[0]) || slices.ContainsFunc(paths[1:], hasWrites) {
		return "", c
	}
	var err error
	c.Bytes, err = eachEntry(ctx, paths[0], 0, func(e *rdbfile.Entry) error {
		switch {
		case e.Kind == rdbfile.Aux && string(e.Key) == stampField:
			stamp = string(e.Value)
		case e.Kind == rdbfile.Aux:
		case stamp == "": // it would precede the keys
			return errNoStamp
		case e.Kind == rdbfile.Function:
			c.Functions++
		default:
			c.Keys++
		}
		return nil
	})
	if err != nil || !strings.HasPrefix(stamp, j.stampPrefix()) {
		return "", c
	}
	return stamp, c
}

// eachEntry reads an RDB file that nothing follows, and returns its size. maxPayload is as in [rdbfile.Reader].
func eachEntry(ctx context.Context, path string, maxPayload int64, visit func(*rdbfile.Entry) error) (bytes int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	plain, err := rdbfile.Decompress(bufio.NewReader(f))
	if err != nil {
		return 0, err
	}
	r := rdbfile.NewReader(bufio.NewReader(plain))
	r.MaxPayload = maxPayload
	for {
		e, err := r.Next()
		if err == io.EOF { //nolint:errorlint // only the plain EOF is the proper end
			return r.Offset(), r.CheckEnd()
		}
		if err == nil {
			err = errors.Join(ctx.Err(), visit(e))
		}
		if err != nil {
			return 0, err
		}
	}
}
