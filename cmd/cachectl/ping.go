package main

import (
	"context"
	"fmt"

	"github.com/ringcache/ringcache/client"
)

type pingCmd struct{}

func (*pingCmd) Help() string {
	return `This is a liveness check, and the health check of the container image. It sends no password, and succeeds even if ` +
		`the node requires one or has no quorum. To check the cluster, use cachectl wait.`
}

func (*pingCmd) Run(e *env) error {
	e.login.User, e.login.Password = "", ""
	err := e.withConn(e.ctx, func(ctx context.Context, c *client.Conn) error {
		_, err := c.Do(ctx, "PING")
		return err
	})
	if err != nil && errorReply(err) == "" { // a node that replies NOAUTH is alive
		return err
	}
	if e.json {
		return e.writeJSON(map[string]any{"addr": e.addr, "alive": true})
	}
	fmt.Fprintln(e.stdout, e.addr, "is alive")
	return nil
}
