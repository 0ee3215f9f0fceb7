package router

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// beginBatch answers the first attempt of a batch of several slots on its coordinator.
func (rt *Router) beginBatch(r *request.Request, _ []command.BatchMember) { declineBatch(r) }
