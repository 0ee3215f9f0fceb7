package node

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/ringcache/ringcache/internal/importlease"
	"github.com/ringcache/ringcache/internal/keyfilter"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/server/internal/command/admin"
)

var _ admin.ImportLeases = (*node)(nil)

// importLeaseTimeout limits the wait for a leader, and for the nodes' confirmations.
const importLeaseTimeout = 15 * time.Second

// importLessor is implemented by a Cluster that has a control plane.
type importLessor interface {
	LeaseImport(ctx context.Context, req importlease.Lease) (token int64, err error)
}

// LeaseImport implements admin.ImportLeases.
func (n *node) LeaseImport(id string, token, millis, watermark int64, scope []string) (int64, error) {
	filter, err := keyfilter.FromArgs(scope)
	req := importlease.Lease{ID: id, Token: token, Millis: millis, Watermark: watermark, Scope: filter.Encode()}
	if err := cmp.Or(err, req.Validate()); err != nil {
		return 0, adminError(err)
	}
	lessor, ok := n.opt.Cluster.(importLessor)
	if !ok {
		return 0, adminError(errors.ErrUnsupported)
	}
	ctx, cancel := context.WithTimeout(n.srv().ctx, importLeaseTimeout)
	defer cancel()
	token, err = lessor.LeaseImport(ctx, req)
	if err != nil {
		return 0, errors.New("TRYAGAIN " + rpc.Escape(err.Error()))
	}
	return token, nil
}
