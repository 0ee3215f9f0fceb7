//go:build deploy && linux

package deploytest_test

import (
	"debug/elf"
	"encoding/json"
	"runtime"
	"testing"

	"github.com/ringcache/ringcache/internal/version"
)

// standIn replaces the golang image with this machine's toolchain, so that the test needs no registry.
const standIn = `
printf '[storage]\ndriver = "vfs"\ngraphroot = "%s/graph"\nrunroot = "/run/storage"\n' "$1" >"$CONTAINERS_STORAGE_CONF"
c=$(buildah from scratch); m=$(buildah mount $c)
tools="/bin/sh /bin/mkdir /bin/ln /bin/cat /bin/grep /bin/sort"
cp -L --parents $tools $(ldd $tools | grep -o '/lib[^ ]*' | sort -u) $m
mkdir -m 1777 $m/tmp
buildah config --env PATH=/usr/local/go/bin:/bin --env GOPATH=/go --env GOCACHE=/gocache --env GOPROXY=off \
	--env GOTOOLCHAIN=local --env HOME=/tmp --env "GOFLAGS=$(go env GOFLAGS)" $c
buildah commit -q --rm $c docker.io/library/golang:1.27`

// buildah 1.28 does not predefine BUILDPLATFORM, which only a cross-build needs.
const buildImage = `
host=$(go env GOHOSTARCH) cross=
[ $1 = $host ] || cross=--build-arg=BUILDPLATFORM=linux/$host
buildah bud --isolation chroot --format docker --pull-never --platform linux/$1 -v "$(go env GOROOT)":/usr/local/go:ro \
	-v "$(go env GOMODCACHE)":/go/pkg/mod:ro -v "$(go env GOCACHE)":/gocache $cross -t ringcache:$1 . >&2
buildah from --pull-never --platform linux/$1 --name $1 localhost/ringcache:$1 >&2
buildah mount $1`

// Without BUILDPLATFORM, the first stage must accept the only Go image that an Arm host can run.
func TestImageBaseOnArm(t *testing.T) {
	if !sandbox(t, "") {
		return
	}
	t.Setenv("CONTAINERS_STORAGE_CONF", "/run/storage.conf")
	sh(t, standIn+`
		c=$(buildah from --pull-never docker.io/library/golang:1.27); buildah config --arch arm64 $c
		buildah commit -q --rm $c docker.io/library/golang:1.27
		mkdir /run/context; sed '/^WORKDIR /q' Dockerfile >/run/context/Dockerfile
		buildah bud --pull-never --platform linux/arm64 /run/context`, t.TempDir())
}

// The image runs in a chroot with only a loopback interface, as with --network none.
func TestImage(t *testing.T) {
	if !sandbox(t, "go mod download") {
		return
	}
	t.Setenv("CONTAINERS_STORAGE_CONF", "/run/storage.conf")
	sh(t, standIn, t.TempDir())
	for arch, machine := range map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64} {
		root := sh(t, buildImage, arch)
		program, err := elf.Open(root + "/usr/local/bin/cached")
		must(t, err)
		if program.Close(); program.Machine != machine {
			t.Errorf("the %s image has a program for %v", arch, program.Machine)
		}
		contains(t, sh(t, `buildah inspect --type image --format '{{.Docker.Architecture}}' ringcache:$1`, arch), arch)
		contains(t, sh(t, `cmp LICENSE $1/usr/share/licenses/ringcache/LICENSE; cd $1; stat -c '%n %u %a' data tmp`, root),
			"data 65532 755", "tmp 0 1777")
		wantNotices(t, root+noticesPath, root+"/usr/local/bin")
	}

	var image struct {
		Docker struct {
			Config struct {
				Entrypoint  []string
				Healthcheck struct{ Test []string }
			}
		}
	}
	must(t, json.Unmarshal([]byte(sh(t, "buildah inspect --type image ringcache:"+runtime.GOARCH)), &image))
	entrypoint, health := image.Docker.Config.Entrypoint, image.Docker.Config.Healthcheck.Test[1:]
	run := func(flags string) string {
		return "buildah run --isolation chroot " + flags + " " + runtime.GOARCH + ` -- "$@" `
	}
	for _, program := range []string{"cached", "cachectl", "/cached", "/cachectl"} {
		contains(t, sh(t, run(""), program, "--version"), version.Number)
	}

	for _, c := range []struct{ env, args, nodes string }{
		{"", "", "1"},
		{"--env RINGCACHE_PORT=7100", "--requirepass secret", ""},
		{"", "local --node-timeout 3s", "3"},
	} {
		if bash(run(c.env), health...).Run() == nil {
			t.Fatal("the health check succeeds without a node")
		}
		node := startDaemon(t, run(c.env)+c.args, entrypoint...)
		await(t, run(c.env), health...)
		if c.nodes != "" {
			await(t, run(c.env), "cachectl", "wait", "--nodes", c.nodes)
			contains(t, sh(t, "redis-cli -p 7000 set key value"), "OK")
		}
		// The oldest process of the image's user in this PID namespace is the entrypoint.
		sh(t, "kill $(pgrep --oldest --uid 65532 --exact cached)")
		must(t, node.Wait())
	}
}
