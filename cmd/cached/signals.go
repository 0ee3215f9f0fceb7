package main

import (
	"os"
	"os/signal"
	"syscall"
)

// stopSignals are the signals that end the process in order. It also has the process ignore two others, as redis-server
// does, because a node that ends at once takes keys along:
//
//   - SIGPIPE comes with a line of the log if the program that reads the log has ended.
//   - SIGHUP comes when a terminal closes, and from scripts that want a program to open its log anew.
//
// A local cluster belongs to its terminal: there SIGHUP ends all nodes in order, unless nohup has it ignored.
func stopSignals(local bool) []os.Signal {
	signal.Ignore(syscall.SIGPIPE)
	stops := []os.Signal{os.Interrupt, syscall.SIGTERM}
	switch {
	case !local:
		signal.Ignore(syscall.SIGHUP)
	case !signal.Ignored(syscall.SIGHUP):
		stops = append(stops, syscall.SIGHUP)
	}
	return stops
}
