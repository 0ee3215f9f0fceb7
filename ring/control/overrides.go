package control

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// ErrNoOverrides means that a member runs a version that ignores overrides. Nothing was changed.
var ErrNoOverrides = errors.New("cluster-wide CONFIG SET is unavailable until all nodes are upgraded")

// SetOverrides overrides settings on all nodes, atomically. It may be called on any node, and waits as SetSetting does.
func (pl *Plane) SetOverrides(ctx context.Context, values map[string]string) error {
	call, tooOld := "overrides", ErrNoOverrides
	if NeedsDensity(values) {
		call, tooOld = densityOverridesCall, ErrNoDensity
	}
	agreed, err := callLeaderWithRetry[receipt](ctx, pl, call, values)
	for ctx.Err() == nil && (errors.Is(err, ErrNoLeader) || errors.Is(err, rpc.ErrNotLeader)) {
		// Start scripts send CONFIG SET once the port is open, possibly before the node has found its cluster.
		agreed, err = callLeaderWithRetry[receipt](ctx, pl, call, values)
	}
	switch {
	case errors.Is(err, rpc.ErrUnknownCall), err == nil && agreed.Epoch == 0:
		return tooOld
	case err != nil:
		return err
	}
	return pl.catalog.confirm(ctx, agreed)
}

// handleOverrides serves SetOverrides on the leader. It returns epoch 0 if a member is too old for the values.
func (pl *Plane) handleOverrides(ctx context.Context, _ bus.Peer, values map[string]string) (receipt, error) {
	if len(values) == 0 || len(values) > ring.MaxSettings {
		return receipt{}, fmt.Errorf("%d settings, want 1 to %d", len(values), ring.MaxSettings)
	}
	return pl.catalog.commit(ctx, func(l *leadership) ([]ring.Change, error) {
		s := l.currentState()
		if s.Level < feature.SettingOverrides || NeedsDensity(values) && s.Level < feature.DensityEviction {
			return nil, ErrNoCatalog
		}
		return controller.OverrideChanges(&s, values)
	})
}
