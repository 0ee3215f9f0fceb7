package backup

import (
	"os"

	"golang.org/x/sys/unix"
)

// punchHole frees the disk space of a range of a file, if the file system can.
func punchHole(f *os.File, offset, length int64) {
	_ = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, length)
}
