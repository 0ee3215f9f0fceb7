package main

import (
	"context"
	"fmt"
	"net"

	"github.com/ringcache/ringcache/server/web"
)

// serveHTTP opens the HTTP port, if the node has one. stop closes it.
func serveHTTP(ctx context.Context, w watched) (stop func(), err error) {
	cfg := w.settings.Load()
	addrs, err := cfg.HTTPAddrs()
	if err != nil || len(addrs) == 0 {
		return func() {}, err
	}
	s := web.New(newPage(w), w.log)
	for _, addr := range addrs {
		var l net.Listener
		if err := listenPatiently(ctx, w.log, addr, func() (err error) {
			l, err = net.Listen("tcp", addr)
			return err
		}); err != nil {
			s.Close()
			return nil, fmt.Errorf("--http-port %d: %w", cfg.HTTPPort, err)
		}
		s.Serve(l)
		w.log.Info("serving HTTP", "addr", l.Addr().String())
	}
	if cfg.HTTPOpen() {
		w.log.Warn("whoever can reach the HTTP port may watch and steer the cluster: set a password with requirepass", "port", cfg.HTTPPort)
	}
	return s.Close, nil
}
