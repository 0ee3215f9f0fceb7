// Package deploytest tests the container image, the release packages and the files under deploy.
//
// The tests take minutes, and need root on Linux and tools such as buildah, GoReleaser and Helm. They are therefore
// behind the build tag "deploy", and run with `make deploy-test`. A missing tool fails a test. The chart's scenarios
// also need a Kubernetes cluster, and are skipped unless they are given one: see docs/internals/testing.md.
package deploytest
