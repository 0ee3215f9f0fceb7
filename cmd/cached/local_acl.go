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

// allAnswer reports whether every started node accepts clients, which it does once it has joined. That stands in for
// the status if ACL denies it.
func (l *local) allAnswer(ctx context.Context) bool {
	return !slices.ContainsFunc(l.nodes, func(n *child) bool {
		if n.done == nil {
			return false
		}
		_, err := n.status(ctx)
		return err != nil && !deniedByACL(err)
	})
}
