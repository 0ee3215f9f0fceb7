// Package version is the version of ringcache, for both programs and for embedded nodes.
//
// The number is a constant, so that it does not depend on tags or on how a program was built.
package version

import (
	"regexp"
	"runtime/debug"
)

// Number is the version of this source tree. It is the latest release in CHANGELOG.md, or between releases the next
// one with the suffix -dev.
const Number = "0.5.0-dev"

const (
	module       = "github.com/ringcache/ringcache"
	commitDigits = 8
)

// pseudoVersion matches the end of a module version such as v0.0.0-20260102150405-0123456789ab.
var pseudoVersion = regexp.MustCompile(`[-.][0-9]{14}-([0-9a-f]{12})$`)

// String returns Number, with the commit as build metadata if the build recorded it: 0.5.0, 0.5.0+1a2b3c4d, or
// 0.5.0+1a2b3c4d.dirty if there were uncommitted changes.
func String() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		return Number + metadata(info)
	}
	return Number
}

func metadata(info *debug.BuildInfo) string {
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	// In a program that embeds a node, the vcs settings describe that program's repository.
	if commit := settings["vcs.revision"]; info.Main.Path == module && len(commit) >= commitDigits {
		if settings["vcs.modified"] == "true" {
			return "+" + commit[:commitDigits] + ".dirty"
		}
		return "+" + commit[:commitDigits]
	}
	for _, m := range append([]*debug.Module{&info.Main}, info.Deps...) {
		if match := pseudoVersion.FindStringSubmatch(m.Version); m.Path == module && m.Replace == nil && match != nil {
			return "+" + match[1][:commitDigits]
		}
	}
	return ""
}
