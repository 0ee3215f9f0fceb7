package version

import (
	"os"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"
)

func TestChangelogHasThisVersion(t *testing.T) {
	text, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	want := "## " + Number
	if next, isDev := strings.CutSuffix(Number, "-dev"); isDev {
		want = "## Unreleased"
		if strings.Contains(string(text), "\n## "+next+" ") {
			t.Errorf("the version is %s, but CHANGELOG.md has released %s", Number, next)
		}
	}
	if got := string(regexp.MustCompile(`(?m)^## \S*`).Find(text)); got != want {
		t.Errorf("CHANGELOG.md begins with %q, want %q for version %s", got, want, Number)
	}
}

func TestChartHasThisVersion(t *testing.T) {
	text, err := os.ReadFile("../../deploy/helm/ringcache/Chart.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, field := range []string{"version", "appVersion"} {
		if line := field + ": " + Number; !strings.Contains(string(text), "\n"+line+"\n") {
			t.Errorf("Chart.yaml lacks the line %q", line)
		}
	}
}

func TestMetadata(t *testing.T) {
	vcs := func(modified string) []debug.BuildSetting {
		return []debug.BuildSetting{{Key: "vcs.revision", Value: "fedcba9876543210"}, {Key: "vcs.modified", Value: modified}}
	}
	checkout, app := debug.Module{Path: module, Version: "(devel)"}, debug.Module{Path: "example.com/app"}
	fetched := debug.Module{Path: module, Version: "v0.0.0-20260102150405-0123456789ab"}
	replaced := debug.Module{Path: module, Version: fetched.Version, Replace: &debug.Module{Path: ".."}}
	for name, c := range map[string]struct {
		info debug.BuildInfo
		want string
	}{
		"go run":               {debug.BuildInfo{Main: checkout}, ""},
		"go build":             {debug.BuildInfo{Main: checkout, Settings: vcs("false")}, "+fedcba98"},
		"uncommitted changes":  {debug.BuildInfo{Main: checkout, Settings: vcs("true")}, "+fedcba98.dirty"},
		"go install of commit": {debug.BuildInfo{Main: fetched}, "+01234567"},
		"go install of tag":    {debug.BuildInfo{Main: debug.Module{Path: module, Version: "v0.3.0"}}, ""},
		"embedded":             {debug.BuildInfo{Main: app, Deps: []*debug.Module{&fetched}, Settings: vcs("true")}, "+01234567"},
		"embedded, replaced":   {debug.BuildInfo{Main: app, Deps: []*debug.Module{&replaced}, Settings: vcs("false")}, ""},
	} {
		if got := metadata(&c.info); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
