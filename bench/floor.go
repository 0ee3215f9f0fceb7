package main

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
)

// floorPackage is a node that does only I/O. It supports redis-benchmark's GET and SET with 32-byte values, and an
// unpipelined PUBLISH to one subscriber.
const floorPackage = "server/internal/netloop/floor"

func isFloor(name string) bool { return strings.HasPrefix(name, "floor-") }

// startFloor builds floorPackage into dir, and starts a cluster of it.
func (s *subject) startFloor(ctx context.Context, dir string, nodes int) error {
	if err := s.goBuild(ctx, dir, floorPackage); err != nil {
		return err
	}
	s.ports = freePorts(nodes)
	s.port = s.ports[0]
	var addrs []string
	for _, port := range s.ports {
		addrs = append(addrs, addr(port))
	}
	for i := range addrs {
		if err := s.start(filepath.Join(dir, "floor"), slices.Concat(addrs[i:], addrs[:i])...); err != nil {
			return err
		}
	}
	for _, port := range s.ports {
		if err := s.await(ctx, port, ping); err != nil {
			return err
		}
	}
	return nil
}
