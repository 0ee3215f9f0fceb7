package control

import (
	"context"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/importlease"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// The map holds the leases of imports, so that they survive restarts, and end only by a commit. Renewals stay in the
// leader's memory. A new leader counts from the start of its term, so no clocks are compared.

// ImportLeases returns the leases that imports hold in m.
func ImportLeases(m *ring.Map) importlease.Table {
	s, _ := m.Setting(controller.ImportLeasesSetting)
	return importlease.Parse(s.Value)
}

type importLeaseReply struct {
	Receipt receipt `json:"receipt"`
	Token   int64   `json:"token"`
}

// LeaseImport acquires, renews or releases a lease from any node, and returns its token, or 0 if it is not held. Except
// for a renewal, it waits for confirmations as Catalog.Update does.
func (pl *Plane) LeaseImport(ctx context.Context, req importlease.Lease) (token int64, err error) {
	reply, err := callLeaderWithRetry[importLeaseReply](ctx, pl, "import-lease", req)
	if renews := req.Token != 0 && req.Millis > 0; err == nil && !renews {
		err = pl.catalog.confirm(ctx, reply.Receipt)
	}
	return reply.Token, err
}

// handleImportLease serves LeaseImport on the leader.
func (pl *Plane) handleImportLease(ctx context.Context, _ bus.Peer, req importlease.Lease) (reply importLeaseReply, err error) {
	if err := req.Validate(); err != nil {
		return reply, err
	}
	reply.Receipt, err = pl.catalog.commit(ctx, func(l *leadership) ([]ring.Change, error) {
		m := pl.Map()
		if req.Token == 0 && pl.usableLevel(m) < feature.ImportLeases {
			return nil, errNoSettings
		}
		leases, token := l.liveImportLeases(m).Apply(req, int64(m.Epoch)+1)
		if reply.Token = token; token != 0 {
			l.importRenewals[req.ID] = Mono()
		}
		return storeImportLeases(m, leases), nil
	})
	return reply, err
}

// expireImportLeases removes the leases that were not renewed in time.
func (l *leadership) expireImportLeases() {
	if len(ImportLeases(l.plane.Map())) == 0 {
		return
	}
	_, err := l.plane.catalog.commit(l.ctx, func(l *leadership) ([]ring.Change, error) {
		m := l.plane.Map()
		return storeImportLeases(m, l.liveImportLeases(m)), nil
	})
	if err != nil {
		l.plane.log.Debug("could not end the lease of an import", "err", err)
	}
}

// liveImportLeases returns the leases that were renewed in time, and forgets the renewals of all others. The caller
// must hold l.proposing.
func (l *leadership) liveImportLeases(m *ring.Map) importlease.Table {
	renewals := l.importRenewals
	l.importRenewals = map[string]time.Duration{}
	return slices.DeleteFunc(ImportLeases(m), func(lease importlease.Lease) bool {
		renewed := max(renewals[lease.ID], l.since)
		if (Mono() - renewed).Milliseconds() > lease.Millis {
			l.plane.log.Warn("an import has stopped renewing its lease, and may be incomplete", "lease", lease.ID)
			return true
		}
		l.importRenewals[lease.ID] = renewed
		return false
	})
}

// storeImportLeases returns the change, if any, that gives m these leases.
func storeImportLeases(m *ring.Map, leases importlease.Table) []ring.Change {
	if slices.Equal(leases, ImportLeases(m)) {
		return nil
	}
	return []ring.Change{ring.SetSetting{Setting: ring.Setting{Name: controller.ImportLeasesSetting, Value: leases.String()}}}
}
