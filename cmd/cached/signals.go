package main

import (
	"os"
	"os/signal"
	"syscall"
)

// stopSignals returns the signals that trigger a graceful shutdown. Because an abrupt exit loses keys, it also ignores
// SIGPIPE (the log's reader exited) and SIGHUP (a closed terminal, or log rotation), as redis-server does. A local
// cluster belongs to its terminal, so SIGHUP does stop it, except under nohup.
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
