package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// newNamespaces gives a process its own network. A user namespace lets other users than root configure that.
func newNamespaces() *syscall.SysProcAttr {
	if os.Geteuid() == 0 {
		return &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	}
	return &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWNET | syscall.CLONE_NEWUSER,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}},
	}
}

const (
	delayDevice = "delay"
	// delayRoutes sends the packets of local sockets (iif lo) to the device, and delivers those that return from it.
	// The large MTU stands in for the segmentation offload of a network card.
	delayRoutes = `link set lo up
link set delay mtu 65000 txqueuelen 10000 up
route add 127.0.0.1 dev delay src 127.0.0.1 table 1
rule add pref 1 iif lo lookup 1
rule add pref 2 lookup local
rule del pref 0
`
	maxPacketBytes = 1 << 16
	// maxInTransit limits the delayed packets. Further ones are dropped, as by a switch.
	maxInTransit = 1 << 14
)

// delayLoopback delays each packet to 127.0.0.1 until the process ends. It uses a TUN device, because many kernels for
// virtual machines lack netem.
func (l launcher) delayLoopback(ctx context.Context, delay time.Duration) error {
	links, err := net.Interfaces()
	if err != nil {
		return err
	}
	if slices.ContainsFunc(links, func(i net.Interface) bool { return i.Flags&net.FlagUp != 0 }) {
		return errors.New("the network namespace is in use; unset " + roleVariable)
	}
	req, err := unix.NewIfreq(delayDevice)
	if err != nil {
		return err
	}
	req.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	device, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	if err := unix.IoctlIfreq(device, unix.TUNSETIFF, req); err != nil {
		return fmt.Errorf("create a TUN device: %w", err)
	}
	// By default, Linux drops packets with a loopback address on any other device.
	for name, value := range map[string]string{"route_localnet": "1", "accept_local": "1", "rp_filter": "0"} {
		for _, scope := range []string{"all", delayDevice} {
			if err := os.WriteFile("/proc/sys/net/ipv4/conf/"+scope+"/"+name, []byte(value), 0); err != nil {
				return err
			}
		}
	}
	ip := l.command(ctx, "ip", "-batch", "-")
	ip.Stdin = strings.NewReader(delayRoutes)
	if out, err := ip.CombinedOutput(); err != nil {
		return fmt.Errorf("ip: %w\n%s", err, out)
	}
	go relay(device, delay)
	return nil
}

// relay writes each packet from the device back to it after the delay. It sleeps in ppoll, because Go's timers round
// an idle process's waits up to a millisecond.
func relay(device int, delay time.Duration) {
	runtime.LockOSThread()
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0) // the default adds up to 50 µs to each sleep
	type packet struct {
		data []byte
		due  time.Time
	}
	var queue []packet
	readable := []unix.PollFd{{Fd: int32(device), Events: unix.POLLIN}}
	for buf := make([]byte, maxPacketBytes); ; {
		n, _ := unix.Read(device, buf) // fails if there is no packet
		if n > 0 && len(queue) < maxInTransit {
			queue = append(queue, packet{bytes.Clone(buf[:n]), time.Now().Add(delay)})
		}
		wait := time.Hour
		if len(queue) > 0 {
			wait = time.Until(queue[0].due)
		}
		if wait <= 0 {
			_, _ = unix.Write(device, queue[0].data) // a network may lose a packet
			queue = queue[1:]
		} else if n <= 0 {
			timeout := unix.NsecToTimespec(int64(wait))
			_, _ = unix.Ppoll(readable, &timeout, nil) // a signal only ends the wait early
		}
	}
}
