package handback

import (
	"cmp"
	"io"
	"io/fs"
	"os"
	"syscall"

	"github.com/ringcache/ringcache/internal/durable"
)

// Redis's modes, less the umask.
const fileMode, dirMode = 0o644, 0o755

// access creates files that the old server can use, whoever runs the command.
type access struct {
	uid, gid int
	mode     fs.FileMode // of the old server's file, or 0
	denied   bool        // a file could not be given to uid
}

// chooseAccess takes the owner of the old server's file, of the directory, or of the node's files. It prefers any other
// user to root, who can use that user's files too.
func (j *job) chooseAccess() *access {
	a := &access{uid: os.Geteuid(), gid: os.Getegid()}
	for _, path := range []string{j.target.model, j.Dir, j.path("node.json")} {
		info, err := os.Stat(path)
		if err != nil {
			continue
		}
		if path == j.target.model {
			a.mode = info.Mode().Perm()&0o666 | 0o600
		}
		if s, ok := info.Sys().(*syscall.Stat_t); ok && s.Uid != 0 {
			a.uid, a.gid = int(s.Uid), int(s.Gid)
			break
		}
	}
	return a
}

// grant tolerates errors, because some file systems have neither modes nor owners.
func (a *access) grant(f *os.File, mode fs.FileMode) {
	if mode != 0 {
		_ = f.Chmod(mode)
	}
	if f.Chown(a.uid, a.gid) != nil && a.uid != os.Geteuid() {
		a.denied = true
	}
}

// create writes and syncs a new file.
func (a *access) create(path string, content func(io.Writer) error) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, cmp.Or(a.mode, fileMode))
	if err != nil {
		return err
	}
	a.grant(f, a.mode)
	return durable.Fill(f, content)
}

func (a *access) copy(from, to string) error {
	f, err := os.Open(from)
	if err != nil {
		return err
	}
	defer f.Close()
	return a.create(to, func(w io.Writer) error { _, err := io.Copy(w, f); return err })
}

func (a *access) mkdir(path string) error {
	if err := os.Mkdir(path, dirMode); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	a.grant(f, a.mode|a.mode&0o444>>2) // whoever may read the files may enter
	return f.Close()
}
