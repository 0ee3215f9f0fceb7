package clock

import "syscall"

// yieldCPU lets other threads that wait for this CPU run first.
func yieldCPU() { _, _, _ = syscall.RawSyscall(syscall.SYS_SCHED_YIELD, 0, 0, 0) }
