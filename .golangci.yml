# The linters of `make lint`. The standard ones, and those that find mistakes rather than argue about taste; what reads
# well is for people, and for internal/test/tidy.
version: "2"

run:
  timeout: 60m # `make check` gives the linters only the CPU time that the tests leave
  build-tags: [deploy]

linters:
  default: standard # errcheck, govet, ineffassign, staticcheck, unused
  enable:
    - asciicheck
    - bidichk
    - copyloopvar
    - durationcheck
    - errname
    - errorlint
    - fatcontext
    - gocheckcompilerdirectives
    - intrange
    - makezero
    - mirror
    - misspell
    - nilerr
    - nilnesserr
    - nolintlint
    - predeclared
    - reassign
    - unconvert
    - unparam
    - usestdlibvars
    - wastedassign
  settings:
    errcheck:
      exclude-functions:
        - (net.Conn).Close
        - (net.Listener).Close
        - (*os.File).Close
        - (io.Closer).Close
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    govet:
      enable-all: true
      disable:
        - fieldalignment # order of fields tells a story; sizes that matter are tested
        - shadow # err within an if is idiom
    nolintlint:
      require-explanation: true
      require-specific: true
    staticcheck:
      checks: ["all", "-ST1000", "-ST1003"] # package comments: internal/test/tidy; names: Redis's own where they are known
  exclusions:
    presets:
      - std-error-handling
    rules:
      - path: _test\.go|/nodetest/
        # In a test an ignored error shows in what is checked next; deadlines, Close and Kill fill the rest.
        linters: [unparam, errcheck, errorlint, mirror, predeclared]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
