package control

import (
	"context"
	"errors"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

var errNoSettings = errors.New("this setting is unavailable until all nodes are upgraded")

// Setting returns the effective value of a cluster-wide setting.
func (pl *Plane) Setting(name string) string {
	m, flag := pl.Map(), pl.cfg.Settings[name]
	if name == controller.PreserveDowngradeSetting {
		release, _ := pl.preservedIn(m)
		return release
	}
	if s, found := m.Setting(name); found {
		return s.Value
	}
	if level := controller.SettingLevel(name, flag); len(m.Nodes) > 1 && level > feature.ClusterSettings || level > pl.levelLimitIn(m) {
		return ""
	}
	return flag
}

// AppendOnly reports whether the cluster's nodes keep journals. Only the map counts, so the result does not depend on
// which nodes have reported. It is valid once the map has this process's incarnation; an earlier map may be outdated.
func (pl *Plane) AppendOnly() bool {
	s, _ := pl.Map().Setting(controller.AppendOnlySetting)
	return s.Value != ""
}

// ImportMode reports whether expiry and eviction are suspended in the cluster.
func (pl *Plane) ImportMode() bool { return pl.Setting(controller.ImportModeSetting) != "" }

// Compression reports whether value-compression is on, and whether it has ever been. The directory remembers the
// latter, because a node may load its journal with a map from before the setting.
func (pl *Plane) Compression() (on, used bool) {
	on = pl.Setting(controller.CompressionSetting) != ""
	return on, on || compressionUsedIn(pl.Map()) || pl.dir.cluster.Load().CompressionUsed
}

type settingRequest struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// SetSetting changes a cluster-wide setting from any node, and waits for confirmations as Catalog.Update does.
func (pl *Plane) SetSetting(ctx context.Context, name, value string) error {
	if err := pl.checkDowngrade(pl.Map(), name, value); err != nil {
		return err
	}
	if v := pl.View(); v.Leader != "" && v.Level < min(controller.SettingLevel(name, value), pl.LevelLimit()) {
		if value == pl.Setting(name) {
			return nil
		}
		return errNoSettings // an older leader may not have this RPC
	}
	agreed, err := callLeaderWithRetry[receipt](ctx, pl, "setting", settingRequest{name, value})
	if err != nil {
		return err
	}
	return pl.catalog.confirm(ctx, agreed)
}

// handleSetting serves SetSetting on the leader.
func (pl *Plane) handleSetting(ctx context.Context, _ bus.Peer, req settingRequest) (receipt, error) {
	now := ring.Setting{Name: req.Name, Value: req.Value, Own: pl.cfg.Settings[req.Name]}
	if err := now.Validate(); err != nil {
		return receipt{}, err
	}
	return pl.catalog.commit(ctx, func(*leadership) ([]ring.Change, error) {
		m := pl.Map()
		was, found := m.Setting(req.Name)
		if found {
			now.Own = was.Own
		}
		switch {
		case now.Value == was.Value && now.Own == was.Own:
			return nil, nil
		case pl.levels.lowest(m) < controller.SettingLevel(req.Name, req.Value):
			return nil, errNoSettings
		}
		if err := pl.checkDowngrade(m, req.Name, req.Value); err != nil {
			return nil, err
		}
		return []ring.Change{ring.SetSetting{Setting: now}}, nil
	})
}
