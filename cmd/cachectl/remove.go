package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringcache/ringcache/client"
)

type removeCmd struct {
	Node string `arg:"" predictor:"node" help:"${node}"`
}

var errNoQuorum = errors.New("cannot remove a node without a quorum; restart the missing nodes or, if they are permanently lost, run `cachectl recover`")

func (*removeCmd) Help() string {
	return `A running node must be drained first. A node that is down can be removed directly, unless it may hold the only data of a slot;
its replicas are rebuilt on other nodes. If a dead node and its replacement share an address, the address selects the dead node.

    cachectl drain 7003 && cachectl remove 7003`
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
	e.printResolved("removing", n)
	if err := e.change(requestTimeout, func(ctx context.Context, c *client.Conn) error { return c.Remove(ctx, n.ID) }); err != nil {
		return err
	}
	if e.json {
		return e.writeJSON(map[string]string{"removed": n.ID, "addr": n.Addr})
	}
	fmt.Fprintf(e.stdout, "%s was removed from the cluster\n", plain(n.Addr))
	return nil
}
