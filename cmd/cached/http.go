package main

import "context"

func serveHTTP(_ context.Context, w watched) (stop func(), err error) {
	_ = newPage(w)
	return func() {}, nil
}
