package config

import (
	"regexp"
	"strings"
)

// moduleName matches the settings of the modules that ship with Redis 8, and those of any other module, whose names
// Redis and Valkey prefix with the module's name and a dot.
var moduleName = regexp.MustCompile(`^((search|ts|bf|cf|cms|topk|tdigest|json|vset)-|[a-z][a-z0-9_-]*\.)[a-z0-9][a-z0-9_.-]*$`)

// maxTypoEdits is how close to a setting a name must be to count as a typo, such as ts-port or maxmemory.policy.
const maxTypoEdits = 2

// isModuleSetting reports whether a name that is no setting of a node belongs to a module.
func isModuleSetting(name string) bool {
	name = strings.ToLower(name)
	if len(name) > maxErrorName || !moduleName.MatchString(name) {
		return false
	}
	name = strings.ReplaceAll(name, ".", "-")
	for known := range byName() {
		mayBeNear := max(len(name)-len(known), len(known)-len(name)) <= maxTypoEdits
		if mayBeNear && editDistance(name, known) <= maxTypoEdits {
			return false
		}
	}
	return true
}
