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

// uring is a minimal io_uring, used only to batch system calls. epoll reports readiness and every operation is
// non-blocking, so the kernel keeps no buffer after run returns. Layouts and constants follow linux/io_uring.h.
//
// Rejected: multishot receives without epoll. They need kernel-selected buffers and an asynchronous cancel on each
// close, and would save only one system call per batch.
type uring struct {
	fd         int
	rings      []byte // mmapped submission and completion rings
	operations []byte // mmapped backing store of entries
	entries    []uringEntry
	results    []uringResult
	sqTail     *atomic.Uint32 // submission queue tail, written by the loop
	cqTail     *atomic.Uint32 // completion queue tail, written by the kernel
	cqHead     *atomic.Uint32 // completion queue head, written by the loop
	added      int            // operations queued for the next run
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

	uringSubmitAll   = 1 << 7  // IORING_SETUP_SUBMIT_ALL: keep submitting after an error
	uringCoopTaskrun = 1 << 8  // IORING_SETUP_COOP_TASKRUN: completions do not interrupt
	uringSingleMmap  = 1 << 0  // IORING_FEAT_SINGLE_MMAP
	uringGetEvents   = 1 << 0  // IORING_ENTER_GETEVENTS
	uringEntriesAt   = 1 << 28 // IORING_OFF_SQES

	// notDone is the sentinel result of an operation that did not run.
	notDone = -1 << 31
)

// openUring creates a ring with that capacity, a power of two. It fails on old kernels and in many containers.
func openUring(operations int) (_ *uring, err error) {
	p := uringParams{flags: uringSubmitAll | uringCoopTaskrun}
	fd, _, errno := unix.Syscall(unix.SYS_IO_URING_SETUP, uintptr(operations), uintptr(unsafe.Pointer(&p)), 0)
	if errno != 0 {
		return nil, os.NewSyscallError("io_uring_setup", errno)
	}
	u := &uring{fd: int(fd)}
	defer func() {
		if err != nil {
			u.close()
		}
	}()
	if p.features&uringSingleMmap == 0 {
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
	u.sqTail = (*atomic.Uint32)(at(p.operationsAt.tail))
	u.cqTail, u.cqHead = (*atomic.Uint32)(at(p.resultsAt.tail)), (*atomic.Uint32)(at(p.resultsAt.head))
	for i, order := 0, unsafe.Slice((*uint32)(at(p.operationsAt.order)), p.operations); i < len(order); i++ {
		order[i] = uint32(i) // submission ring position i always refers to entries[i]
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

// add queues a send from p or a receive into p, whose result goes to index. The caller must not exceed the capacity.
func (u *uring) add(opcode uint8, fd int32, p []byte, flags uint32, index int) {
	u.entries[(u.sqTail.Load()+uint32(u.added))&uint32(len(u.entries)-1)] = uringEntry{
		opcode: opcode, fd: fd, address: uint64(uintptr(unsafe.Pointer(unsafe.SliceData(p)))), length: uint32(len(p)),
		messageFlags: flags | unix.MSG_DONTWAIT, user: uint64(index),
	}
	u.added++
}

// run executes the queued operations, and stores each result: a byte count or a negated errno. If it returns false, the
// ring is unusable, and the results of operations that did not run are unchanged.
func (u *uring) run(results []int32) (ok bool) {
	u.sqTail.Store(u.sqTail.Load() + uint32(u.added))
	submit, left := u.added, u.added
	for u.added = 0; left > 0; {
		taken, _, errno := unix.RawSyscall6(unix.SYS_IO_URING_ENTER, uintptr(u.fd), uintptr(submit), uintptr(left), uringGetEvents, 0, 0)
		if errno == 0 {
			submit -= int(taken)
		} else if errno != unix.EINTR {
			return false
		}
		seen := u.cqHead.Load()
		for ended := u.cqTail.Load(); seen != ended; seen++ {
			r := &u.results[seen&uint32(len(u.results)-1)]
			results[r.user] = r.result
			left--
		}
		u.cqHead.Store(seen)
	}
	return true
}

// splitResult converts an io_uring result to the form that rawRecv and rawSend return.
func splitResult(result int32) (n int, errno syscall.Errno) {
	if result < 0 {
		return 0, syscall.Errno(-result)
	}
	return int(result), 0
}
