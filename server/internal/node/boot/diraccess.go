package boot

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
)

// withAccessAdvice says how to make the data directory writable, if that is why it could not be opened. In a container,
// the node's uid is rarely the one that the operator expects.
func withAccessAdvice(err error, dir string) error {
	switch {
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w. The node runs as uid %d: run `chown -R %[2]d:%d %s` (for a container, on the mounted directory), "+
			"or run the node as the directory's owner, or choose another --dir", err, os.Geteuid(), os.Getegid(), dir)
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w. A node needs a writable directory even without persistence: mount a volume or tmpfs at %s, "+
			"or choose another --dir", err, dir)
	}
	return err
}
