package control

import (
	"errors"
	"testing"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

func TestCompressionAmongOldNodes(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		leader := leading(form(t, 3)...)
		old := newOldNode(t.Context(), t, leader)
		old.req.Level = feature.ValueCompression - 1
		wait(t, "the old node's level", func() bool {
			return old.ask(t.Context(), leader) && leader.node.View().Level == old.req.Level
		})
		err := leader.node.SetSetting(t.Context(), controller.CompressionSetting, "yes")
		if _, used := leader.node.Compression(); !errors.Is(err, errNoSettings) || used {
			t.Errorf("turning it on: %v; used is %v", err, used)
		}
	})
}

func TestCompressionIsRemembered(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		pl := leading(form(t, 1)...).node
		if err := pl.SetSetting(t.Context(), controller.CompressionSetting, "yes"); err != nil {
			t.Fatal(err)
		}
		wait(t, "the mark in the directory", func() bool {
			pl.RequireLevel(0)
			return pl.dir.cluster.Load().CompressionUsed
		})
		if err := pl.SetSetting(t.Context(), controller.CompressionSetting, ""); err != nil {
			t.Fatal(err)
		}
		if on, used := pl.Compression(); on || !used || pl.dir.cluster.Load().DataLevel != feature.ValueCompression {
			t.Errorf("on is %v, used is %v, and the directory has %+v", on, used, pl.dir.cluster.Load())
		}
		if err := pl.checkCanReadMap(feature.ValueCompression - 1); !errors.Is(err, errTooOld) {
			t.Errorf("an old node: %v", err)
		}
	})
}
