package main

import "syscall"

// childAttr puts a node in its own process group, so that Ctrl-C reaches only the parent, which stops the nodes
// gracefully. The kernel kills the node if the thread that started it exits.
func childAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
