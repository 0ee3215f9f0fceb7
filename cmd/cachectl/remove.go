package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringcache/ringcache/client"
)

type removeCmd struct {
	Node string `arg:"" predictor:"node" help:"Id of the node, the beginning of it, or HOST:PORT."`
}

var errNoQuorum = errors.New("no majority of the nodes answers, so the cluster can decide nothing: if they are gone for good, cachectl recover goes on without them")

func (*removeCmd) Help() string {
	return `The cluster forgets the node. One that is up must hold nothing: drain it first. The copies of one that is down are made elsewhere;
while it may have the only ones of a slot, it is not removed. Where several nodes have had a HOST:PORT, the one that is down is meant.

    cachectl drain 127.0.0.1:7003 && cachectl remove 127.0.0.1:7003`
}

func (r *removeCmd) Run(e *env) error {
	s, err := e.status(e.ctx)
	if err != nil {
		return err
	}
	n, err := findNodeToRemove(s, r.Node)
	switch {
	case s.UnknownSince != 0:
		return errNoQuorum
	case err != nil:
		return err
	}
	e.printResolved(n)
	if err := e.withConn(e.ctx, func(ctx context.Context, c *client.Conn) error { return c.Remove(ctx, n.ID) }); err != nil {
		return err
	}
	if e.json {
		return e.writeJSON(map[string]string{"removed": n.ID, "addr": n.Addr})
	}
	fmt.Fprintf(e.stdout, "%s is forgotten\n", n.Addr)
	return nil
}
