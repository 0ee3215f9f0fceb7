package control

import (
	"errors"
	"strings"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// ErrNoDensity means that a member runs a version without the density policies. Nothing was changed.
var ErrNoDensity = errors.New("the density policies are unavailable until all nodes are upgraded and preserve-downgrade is off")

// densityOverridesCall is the call "overrides" for values with a density policy. An older leader would store such a
// value unchecked, but it does not know this name.
const densityOverridesCall = "overrides-density"

// createdWithDensitySetting marks a cluster that was created with Config.NewClusterDensity. No node has a flag for it,
// so it never changes.
const createdWithDensitySetting = "created-with-density"

// CreatedWithDensity reports whether the node that created the cluster had Config.NewClusterDensity.
func CreatedWithDensity(m *ring.Map) bool {
	_, found := m.Setting(createdWithDensitySetting)
	return found
}

// NeedsDensity reports whether the overrides select a density policy.
func NeedsDensity(values map[string]string) bool {
	return strings.HasSuffix(values[controller.PolicySetting], controller.DensitySuffix)
}
