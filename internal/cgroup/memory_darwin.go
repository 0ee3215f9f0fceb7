package cgroup

import (
	"encoding/binary"
	"syscall"
)

// physicalMemory returns the machine's RAM in bytes, or 0 if it is unknown.
func physicalMemory() int64 {
	raw, _ := syscall.Sysctl("hw.memsize")
	var b [8]byte // Sysctl drops a trailing zero byte
	copy(b[:], raw)
	return int64(binary.LittleEndian.Uint64(b[:]))
}
