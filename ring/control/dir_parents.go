package control

import (
	"errors"
	"io/fs"
	"path/filepath"
	"syscall"
)

// syncParents makes a new directory survive a power failure, by calling sync for its ancestors on the same file system.
// Any of them may be new, and another process may have created them. It skips those that this process cannot sync.
func syncParents(path string, sync func(dir string) error) error {
	dir, err := filepath.Abs(path)
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	for err == nil && hasParentOnDevice(dir) {
		dir = filepath.Dir(dir)
		err = sync(dir)
		if errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.EROFS) || errors.Is(err, fs.ErrPermission) {
			err = nil
		}
	}
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}

func hasParentOnDevice(dir string) bool {
	var own, parent syscall.Stat_t
	err := errors.Join(syscall.Stat(dir, &own), syscall.Stat(filepath.Dir(dir), &parent))
	return err == nil && dir != filepath.Dir(dir) && own.Dev == parent.Dev
}
