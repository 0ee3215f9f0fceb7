//go:build linux && !front_portable

package netloop

import (
	"errors"
	"os"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// uring is an io_uring: queues of operations and of their results, which a loop shares with the kernel. It is used only as
// a call that does many things at once. epoll says which connections are ready, and every operation is told not to wait.
// So all have ended when the call returns, and the kernel keeps no buffer. Layouts and numbers are those of
// linux/io_uring.h.
//
// Rejected: receives that stay armed, without epoll. They want buffers of the kernel's choice, and each close a cancellation that ends
// later; what they would save is one call a batch.
type uring struct {
	fd         int
	rings      []byte // mapped: both queues
	operations []byte // mapped: entries
	entries    []uringEntry
	results    []uringResult
	tail       *atomic.Uint32 // of operations, written here
	ended      *atomic.Uint32 // tail of results, written by the kernel
	seen       *atomic.Uint32 // head of results, written here
	added      int            // operations that the next run does
}

type uringEntry struct {
	opcode, flags   uint8
	priority        uint16
	fd              int32
	offset, address uint64
	length          uint32
	messageFlags    uint32
	user            uint64
	_               [3]uint64
}

type uringResult struct {
	user   uint64
	result int32
	flags  uint32
}

type uringParams struct {
	operations, results, flags, threadCPU, threadIdle, features, workers uint32
	_                                                                    [3]uint32
	operationsAt                                                         struct {
		head, tail, mask, entries, flags, dropped, order, _ uint32
		_                                                   uint64
	}
	resultsAt struct {
		head, tail, mask, entries, overflow, results, flags, _ uint32
		_                                                      uint64
	}
}

const (
	uringSend, uringReceive = 26, 27 // opcodes

	uringSubmitAll   = 1 << 7  // setup: an operation that is refused does not keep back those behind it
	uringCoopTaskrun = 1 << 8  // setup: nobody is interrupted for results
	uringOneMap      = 1 << 0  // feature: both queues are one mapping
	uringGetEvents   = 1 << 0  // enter: wait for results
	uringEntriesAt   = 1 << 28 // offset of the entries in the descriptor

	// notDone is a result that no operation has.
	notDone = -1 << 31
)

// openUring makes a ring for so many operations at a time, a power of two. Old kernels have none, and many containers forbid it.
func openUring(operations int) (u *uring, err error) {
	p := uringParams{flags: uringSubmitAll | uringCoopTaskrun}
	fd, _, errno := unix.Syscall(unix.SYS_IO_URING_SETUP, uintptr(operations), uintptr(unsafe.Pointer(&p)), 0)
	if errno != 0 {
		return nil, os.NewSyscallError("io_uring_setup", errno)
	}
	u = &uring{fd: int(fd)}
	defer func() {
		if err != nil {
			u.close()
		}
	}()
	if p.features&uringOneMap == 0 {
		return nil, errors.ErrUnsupported
	}
	size := max(p.operationsAt.order+4*p.operations, p.resultsAt.results+uint32(unsafe.Sizeof(uringResult{}))*p.results)
	if u.rings, err = u.mmap(0, int(size)); err != nil {
		return nil, err
	}
	if u.operations, err = u.mmap(uringEntriesAt, int(unsafe.Sizeof(uringEntry{}))*int(p.operations)); err != nil {
		return nil, err
	}
	at := func(offset uint32) unsafe.Pointer { return unsafe.Pointer(&u.rings[offset]) }
	u.entries = unsafe.Slice((*uringEntry)(unsafe.Pointer(&u.operations[0])), p.operations)
	u.results = unsafe.Slice((*uringResult)(at(p.resultsAt.results)), p.results)
	u.tail = (*atomic.Uint32)(at(p.operationsAt.tail))
	u.ended, u.seen = (*atomic.Uint32)(at(p.resultsAt.tail)), (*atomic.Uint32)(at(p.resultsAt.head))
	for i, order := 0, unsafe.Slice((*uint32)(at(p.operationsAt.order)), p.operations); i < len(order); i++ {
		order[i] = uint32(i) // entries are used in turn
	}
	return u, nil
}

func (u *uring) mmap(offset int64, size int) ([]byte, error) {
	p, err := unix.Mmap(u.fd, offset, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_POPULATE)
	return p, os.NewSyscallError("mmap", err)
}

func (u *uring) close() {
	for _, p := range [][]byte{u.rings, u.operations} {
		if p != nil {
			_ = unix.Munmap(p)
		}
	}
	unix.Close(u.fd)
}

// add has the next run send p, or receive into it. place is where run puts the result. There is room for as many as openUring was told.
func (u *uring) add(opcode uint8, fd int32, p []byte, flags uint32, place int) {
	u.entries[(u.tail.Load()+uint32(u.added))&uint32(len(u.entries)-1)] = uringEntry{
		opcode: opcode, fd: fd, address: uint64(uintptr(unsafe.Pointer(unsafe.SliceData(p)))), length: uint32(len(p)),
		messageFlags: flags | unix.MSG_DONTWAIT, user: uint64(place),
	}
	u.added++
}

// run does the operations that were added and sets the result of each: a number of bytes, or the negative number of an
// error. ok is false if the kernel refuses. Then operations that were not done keep the result that they had, and the ring
// can't be used any more.
func (u *uring) run(results []int32) (ok bool) {
	u.tail.Store(u.tail.Load() + uint32(u.added))
	submit, left := u.added, u.added
	for u.added = 0; left > 0; {
		taken, _, errno := unix.RawSyscall6(unix.SYS_IO_URING_ENTER, uintptr(u.fd), uintptr(submit), uintptr(left), uringGetEvents, 0, 0)
		if errno == 0 {
			submit -= int(taken)
		} else if errno != unix.EINTR {
			return false
		}
		seen := u.seen.Load()
		for ended := u.ended.Load(); seen != ended; seen++ {
			r := &u.results[seen&uint32(len(u.results)-1)]
			results[r.user] = r.result
			left--
		}
		u.seen.Store(seen)
	}
	return true
}

// count is a result as rawRecv and rawSend have it.
func count(result int32) (n int, errno syscall.Errno) {
	if result < 0 {
		return 0, syscall.Errno(-result)
	}
	return int(result), 0
}
