package delayline

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

func openTAP(name string) (*os.File, error) {
	const path = "/dev/net/tun"
	req, err := unix.NewIfreq(name)
	if err != nil {
		return nil, fmt.Errorf("interface name %q: %w", name, err)
	}
	req.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	// Not os.Open: Go's poller must not see the descriptor before it has a device.
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, req); err != nil {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("create the TAP device %s: %w", name, err)
	}
	return os.NewFile(uintptr(fd), path), nil
}
