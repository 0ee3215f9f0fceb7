//go:build !linux

package main

import "syscall"

// childAttr puts a node in its own process group, so that Ctrl-C reaches only the parent, which stops the nodes
// gracefully. Unlike on Linux, the nodes outlive a parent that is killed.
func childAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
