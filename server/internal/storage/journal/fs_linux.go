package journal

import (
	"errors"
	"io/fs"
	"syscall"
)

// Sync leaves out the file's modification time, which would cost another write to the disk.
func (f osFile) Sync() error {
	for {
		err := syscall.Fdatasync(int(f.Fd()))
		if err == nil {
			return nil
		}
		if !errors.Is(err, syscall.EINTR) {
			return &fs.PathError{Op: "sync", Path: f.Name(), Err: err}
		}
	}
}
