package takeover

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// hasWriter reports whether a process, in any container, has a file open for writing. The kernel then refuses a read
// lease.
func hasWriter(path string) bool {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer f.Close() // which ends the lease
	var fsys unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &fsys) != nil || isNetworkFS(uint32(fsys.Type)) {
		return false
	}
	_, err = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_RDLCK)
	return errors.Is(err, unix.EAGAIN)
}

// isNetworkFS reports whether a file system also refuses a lease when its server has granted none.
func isNetworkFS(magic uint32) bool {
	return magic == unix.NFS_SUPER_MAGIC || magic == unix.CIFS_SUPER_MAGIC || magic == unix.SMB2_SUPER_MAGIC
}
