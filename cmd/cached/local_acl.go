package main

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/client"
)

// deniedByACL reports whether err means that requirepass does not give access to the status.
func deniedByACL(err error) bool {
	e, ok := errors.AsType[*client.ServerError](err)
	return ok && (slices.Contains([]string{"NOAUTH", "WRONGPASS", "NOPERM"}, e.Code()) || strings.HasPrefix(e.Text, "ERR AUTH"))
}

// deniesStatus reports whether err comes from a running node, but ACL or rename-command keeps its status from us.
func deniesStatus(err error) bool {
	e, ok := errors.AsType[*client.ServerError](err)
	return deniedByACL(err) || ok && strings.HasPrefix(e.Text, "ERR unknown command")
}

// allAnswer reports whether every started node accepts clients, which it does once it has joined. That stands in for
// the status if that is denied.
func (l *local) allAnswer(ctx context.Context) bool {
	return !slices.ContainsFunc(l.nodes, func(n *child) bool {
		if n.done == nil {
			return false
		}
		_, err := n.status(ctx)
		return err != nil && !deniesStatus(err)
	})
}
