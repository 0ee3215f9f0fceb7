package proxy

import (
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring/control"
)

// KnowsImporters reports whether all nodes accept a request with Caller.Importer. An import lease keeps older nodes
// out, so it is proof even while a member's level is unknown.
func (px *Proxy) KnowsImporters() bool {
	return px.shared.Level() >= feature.ImportLeases || len(control.ImportLeases(px.view.Map)) > 0
}
