#!/bin/sh
# Writes the license notices of all code of others in cached and cachectl, on any platform of a release, to a file.
# It fails if a module has no license. Run it in the root of the checkout:
#
#	deploy/packages/notices.sh FILE
#
# go-licenses does not fit: it takes one license for each package, which omits Go's own, the patent grants and the second
# license of lz4. This script needs only the go command, which the image's build stage has too.
set -eu
out=${1:?usage: notices.sh FILE}
export LC_ALL=C CGO_ENABLED=0

# list FORMAT prints the format for each linked package of another module.
list() {
	lines=$(for system in linux darwin; do for arch in amd64 arm64; do
		GOOS=$system GOARCH=$arch go list -buildvcs=false -pgo=off -deps -f "{{if and .Module (not .Module.Main)}}$1{{end}}" ./cmd/... || exit
	done; done) || exit
	echo "$lines" | sort -u
}

# legal DIRECTORY prints the paths of its legal files.
legal() {
	for file in "$1"/LICEN[CS]E* "$1"/COPYING* "$1"/COPYRIGHT* "$1"/NOTICE* "$1"/PATENTS*; do
		[ ! -f "$file" ] || echo "$file"
	done
}

# section TITLE DIRECTORY FILES prints files, whose paths are lines, under their names in the directory.
section() {
	[ -n "$3" ] || { echo "notices.sh: $1 has no license in $2" >&2 && exit 1; }
	echo "$3" | while read -r file; do
		printf '\n======== %s: %s\n\n' "$1" "${file#"$2"/}"
		cat "$file"
	done
}

modules=$(list '{{.Module.Path}}@{{.Module.Version}} {{.Module.Dir}}')
packages=$(list '{{.Module.Path}}@{{.Module.Version}} {{.Dir}}')

# files MODULE ROOT prints the legal files of a module's linked packages, and of the directories above them.
files() {
	echo "$packages" | while read -r owner dir; do
		while [ "$owner" = "$1" ] && [ ${#dir} -ge ${#2} ]; do
			legal "$dir"
			dir=${dir%/*}
		done
	done | sort -u
}

goroot=$(go env GOROOT)
[ -f "$goroot/LICENSE" ] || goroot=${goroot%/*} # as Homebrew installs it

{
	cat <<-END
		ringcache is under the MIT license, in the file LICENSE. Its programs also contain Go's runtime and standard
		library, and the unmodified Go modules whose notices follow.

		These modules are under the Mozilla Public License 2.0. Their source code is available under that license at the
		addresses below, and "go mod download MODULE@VERSION" fetches the exact version.

	END
	echo "$modules" | while read -r module root; do
		if grep -qs '^Mozilla Public License,\{0,1\} [Vv]ersion 2.0' "$root"/LICENSE*; then
			path=${module%@*}
			echo "  $module  https://${path%/v[0-9]}"
		fi
	done
	section "Go $(go env GOVERSION)" "$goroot" "$(legal "$goroot")"
	echo "$modules" | while read -r module root; do
		section "$module" "$root" "$(files "$module" "$root")"
	done
} >"$out"
