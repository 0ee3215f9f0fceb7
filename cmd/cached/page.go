package main

import "net/http"

// newPage is what the HTTP port serves beside /metrics, /healthz and /readyz.
func newPage(watched) http.Handler { return http.NotFoundHandler() }
