# The archives, packages, bills of materials and checksums of a release. `make dist` builds them into dist/.
version: 2
project_name: ringcache

before:
  hooks:
    - deploy/packages/completions.sh
    - deploy/packages/notices.sh bin/THIRD_PARTY_NOTICES

# The flags are those of the Makefile and the Dockerfile. The programs take their version from internal/version.
builds:
  - &build
    id: cached
    binary: cached
    main: ./cmd/cached
    env: [CGO_ENABLED=0]
    flags: [-trimpath, -pgo=cmd/cached/default.pgo]
    ldflags: [-s -w]
    goos: [linux, darwin]
    goarch: [amd64, arm64]
    mod_timestamp: "{{ .CommitTimestamp }}"
  - <<: *build
    id: cachectl
    binary: cachectl
    main: ./cmd/cachectl

archives:
  - formats: [tar.gz]
    wrap_in_directory: true
    files:
      - LICENSE
      - {src: bin/THIRD_PARTY_NOTICES, strip_parent: true}
      - README.md
      - CHANGELOG.md
      - {src: bin/completions/*, dst: completions, strip_parent: true}
      - {src: deploy/systemd/*, dst: systemd, strip_parent: true}

nfpms:
  - formats: [deb, rpm]
    description: Redis-compatible cache cluster
    maintainer: The ringcache authors
    license: MIT
    section: database
    contents:
      - src: deploy/systemd/ringcache.conf
        dst: /etc/ringcache/ringcache.conf
        type: config|noreplace
        file_info: {mode: 0640, group: ringcache} # it may contain a password
      - {dst: /etc/ringcache, type: dir, file_info: {mode: 0755}}
      - {dst: /var/lib/ringcache, type: dir, file_info: {mode: 0700, owner: ringcache, group: ringcache}}
      - {src: deploy/systemd/ringcache.service, dst: /usr/lib/systemd/system/ringcache.service, file_info: {mode: 0644}}
      - {src: deploy/systemd/ringcache-backup.service, dst: /usr/lib/systemd/system/ringcache-backup.service, file_info: {mode: 0644}}
      - {src: deploy/systemd/ringcache-backup.timer, dst: /usr/lib/systemd/system/ringcache-backup.timer, file_info: {mode: 0644}}
      - {src: bin/completions/cachectl, dst: /usr/share/bash-completion/completions/cachectl}
      - {src: bin/completions/cachectl.fish, dst: /usr/share/fish/vendor_completions.d/cachectl.fish}
      - {src: bin/completions/_cachectl, dst: /usr/share/zsh/vendor-completions/_cachectl, packager: deb}
      - {src: bin/completions/_cachectl, dst: /usr/share/zsh/site-functions/_cachectl, packager: rpm}
      - {src: LICENSE, dst: /usr/share/doc/ringcache/copyright, packager: deb}
      - {src: LICENSE, dst: /usr/share/licenses/ringcache/LICENSE, type: license, packager: rpm}
      # Slim installations of Debian drop all of /usr/share/doc but the file copyright.
      - {src: bin/THIRD_PARTY_NOTICES, dst: /usr/share/licenses/ringcache/THIRD_PARTY_NOTICES, file_info: {mode: 0644}}
    scripts:
      preinstall: deploy/packages/preinstall.sh
      postinstall: deploy/packages/reload.sh
      preremove: deploy/packages/preremove.sh
      postremove: deploy/packages/reload.sh
    deb:
      predepends: [passwd]
    overrides:
      rpm:
        dependencies: [/usr/sbin/useradd]

# One CycloneDX document for each archive, from the modules that the linker has recorded in its programs.
sboms:
  - artifacts: archive
    cmd: syft
    args: [scan, $artifact, --source-name, ringcache, --source-version, "{{ .Version }}", --output, cyclonedx-json=$document]
    env: [SYFT_CHECK_FOR_APP_UPDATE=false, SYFT_FILE_METADATA_SELECTION=none] # the latter would list temporary paths
    documents: ["ringcache_{{ .Version }}_{{ .Os }}_{{ .Arch }}.cdx.json"]

checksum:
  name_template: checksums.txt
  extra_files:
    - glob: bin/ringcache-{{ .Version }}.tgz
    - glob: bin/THIRD_PARTY_NOTICES

snapshot:
  version_template: '{{ envOrDefault "PACKAGE_VERSION" .Version }}'

# CHANGELOG.md has the release notes, and nothing is uploaded.
changelog:
  disable: true
release:
  disable: true
