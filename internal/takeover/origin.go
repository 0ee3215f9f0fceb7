package takeover

import (
	"bufio"
	"io"
	"os"
	"regexp"

	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
)

// maxHeaderBytes is how much of a file is searched for the server's version, which comes first.
const maxHeaderBytes = 256 << 10

var serverVersion = regexp.MustCompile(`^[0-9]{1,3}(\.[0-9]{1,3}){1,2}$`)

// OriginOf describes the server that has written one of the files. A backup of ringcache names none, so it leaves
// earlier in force.
func OriginOf(f Files, which File, n Names, earlier Origin) Origin {
	o, path := Origin{Names: n, AppendOnly: which == AOF, Manifest: which == AOF && f.HasManifest()}, f.Path(which)
	if which == AOF {
		if paths, _ := f.AppendOnlyFiles(); len(paths) > 0 {
			path = paths[0]
		}
	}
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() { // a pipe cannot be read again
		if file, err := os.Open(path); err == nil {
			o.RDBVersion, o.Server = readHeader(file)
			_ = file.Close()
		}
	}
	if isBackup := o.RDBVersion > 0 && o.Server == ""; isBackup {
		return earlier
	}
	return o
}

// readHeader returns zeros for what the start of an RDB file does not say.
func readHeader(file io.Reader) (version int, server string) {
	plain, err := rdbfile.Decompress(bufio.NewReader(file))
	if err != nil {
		return 0, ""
	}
	r := rdbfile.NewReader(bufio.NewReader(io.LimitReader(plain, maxHeaderBytes)))
	for {
		e, err := r.Next()
		switch {
		case err != nil || e.Kind != rdbfile.Aux:
			return r.Version(), server
		case !serverVersion.Match(e.Value):
		case string(e.Key) == "valkey-ver": // such a file may also name a compatible Redis
			return r.Version(), "valkey " + string(e.Value)
		case string(e.Key) == "redis-ver":
			server = "redis " + string(e.Value)
		}
	}
}
